"""Test what `orderwright doctor` reports about the master encryption key and unencrypted personal data."""

from collections.abc import Callable

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import check_master_key, health_checks
from orderwright.workers.alerts.scanner import select_alerts
from tests.kit.postgres.projections import execute

KEY, NEW_KEY = "a master key of our own, long enough", "another master key, as long as that"
INSERT_PLAINTEXT_ORDER = (
    "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('order-x', 1, 'OrderPlaced', 1, '{}', '{}')"
)


@pytest.fixture
def problems(database: str) -> Callable[..., list[tuple[str, str]]]:
    """Return a function that lists (state, fix) for each warning or failure under the given settings."""

    def problems(**settings: str) -> list[tuple[str, str]]:
        with Runtime(load({"database_url": database, **settings}, environment={})[0]) as runtime:
            return [
                (finding.state, finding.fix)
                for finding in health_checks(runtime).data["master key"]()
                if finding.state != "ok"
            ]

    return problems


def test_development_key_is_reported_until_replaced(problems: Callable[..., list[tuple[str, str]]]) -> None:
    [(state, fix)] = problems()
    assert (state, "customers master-key" in fix) == ("warn", True)
    assert problems(master_key=KEY) == [
        ("warn", "re-encrypt them with the current master key: run `orderwright customers rewrap`")
    ]


def test_previous_master_key_is_reported_until_all_keys_are_rewrapped(
    problems: Callable[..., list[tuple[str, str]]], database: str
) -> None:
    assert problems(master_key=KEY) == []
    changed = {"master_key": NEW_KEY, "previous_master_key": KEY}
    assert problems(**changed) == [
        ("warn", "re-encrypt them with the current master key: run `orderwright customers rewrap`")
    ]
    with Runtime(load({"database_url": database, **changed}, environment={})[0]) as runtime:
        assert runtime.customers.rewrap(on_progress=lambda _done, _total: None, stopping=lambda: False) == 1
    assert problems(master_key=NEW_KEY) == []
    [(state, _)] = problems(master_key=KEY)
    assert state == "fail"


def test_unencrypted_personal_data_is_reported(problems: Callable[..., list[tuple[str, str]]], database: str) -> None:
    execute(database, INSERT_PLAINTEXT_ORDER)
    assert problems(master_key=KEY) == [("warn", "run `orderwright customers encrypt` as the database owner")]


@pytest.mark.parametrize(("key", "state"), [("sk_live_example", "warn"), ("sk_test_example", "ok")])
def test_an_embedded_database_has_the_development_key_reported_only_with_a_live_provider(
    database: str, key: str, state: str
) -> None:
    embedded = load({"payment_service": "stripe", "stripe_secret_key": key}, environment={})[0]
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        findings = list(check_master_key(runtime.storage, embedded))
    assert [finding.state for finding in findings] == [state]
    assert select_alerts(findings) == {}
