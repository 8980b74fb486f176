"""Test how the `time_zone` setting affects times that users enter and the dates in submitted orders."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import AlreadyKnown
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.submission import content_hash
from orderwright.application.support.time_input import parse_time
from orderwright.domain.errors import CommandRefused, Misconfigured
from tests.kit.intake_fakes import FakeWakeUps, FaultyStore, order

LOS_ANGELES = ZoneInfo("America/Los_Angeles")


@pytest.mark.parametrize(
    ("text", "end_of_day", "expected"),
    [
        ("2030-03-10", False, "2030-03-10T08:00Z"),
        ("2030-03-10", True, "2030-03-11T06:59:59.999999Z"),  # a day of 23 hours
        ("2030-11-03T01:30", True, "2030-11-03T08:30Z"),  # occurs twice
        ("2030-11-03T01:30-08:00", False, "2030-11-03T09:30Z"),
        ("2030-01-01 12:00 UTC", False, "2030-01-01T12:00Z"),
        ("2h", True, "2030-01-01T10:00Z"),
    ],
)
def test_times_without_an_offset_are_local(text, end_of_day, expected):
    parsed = parse_time(text, LOS_ANGELES, now=datetime(2030, 1, 1, 12, tzinfo=UTC), end_of_day=end_of_day)
    assert parsed == datetime.fromisoformat(expected)


@pytest.mark.parametrize("text", ["", "03/10/2030", "2030-02-30", "9999-12-31"])
def test_invalid_time_names_the_field(text):
    with pytest.raises(CommandRefused, match="--until"):
        parse_time(text, LOS_ANGELES, end_of_day=True, field="--until")


@pytest.mark.parametrize("name", ["Berlin", "Europe", "", "+01:00", "localtime"])
def test_unknown_time_zone_is_rejected(name):
    with pytest.raises(Misconfigured, match=r"time_zone.*Europe/Berlin"):
        load({"time_zone": name}, environment={})


@pytest.mark.parametrize(("text", "hour"), [("2030-03-10", 8), ("2030-03-10T00:00Z", 0)])
def test_only_a_bare_date_in_an_order_is_local(text, hour):
    store = FaultyStore()
    Intake(store, FakeWakeUps(), zone=LOS_ANGELES).accept([order("A", not_before=text)])
    assert store.read_all(after=0)[0].event.not_before == datetime(2030, 3, 10, hour, tzinfo=UTC)


def test_resubmission_after_a_time_zone_change_is_a_duplicate():
    store, preorder = FaultyStore(), order("A", not_before="2030-03-10")
    Intake(store, FakeWakeUps()).accept([preorder])
    assert Intake(store, FakeWakeUps(), zone=LOS_ANGELES).accept([preorder]) == [AlreadyKnown(order_id="A")]


def test_bare_date_keeps_the_content_hash_of_earlier_releases():
    assert content_hash(order("A", not_before="2030-03-10")) == content_hash(order("A", not_before="2030-03-10T00:00Z"))
