"""What the doctor says of the master key and of people in plain text, with the command that cures it."""

from collections.abc import Callable

import pytest

from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from tests.infrastructure.postgres.projections.read_side import execute

OURS, ANOTHER = "a master key of our own, long enough", "another master key, as long as that"
PLAIN = (
    "INSERT INTO events (stream, version, type, schema, data, meta) VALUES ('order-x', 1, 'OrderPlaced', 1, '{}', '{}')"
)


@pytest.fixture
def told(database: str) -> Callable[..., list[tuple[str, str]]]:
    """State and cure of all that is not well, with these settings."""

    def told(**settings: str) -> list[tuple[str, str]]:
        with Runtime(load({"database_url": database, **settings}, environment={})[0]) as runtime:
            return [(one.state, one.fix) for one in health_checks(runtime).encryption() if one.state != "ok"]

    return told


def test_a_key_that_everybody_knows_is_told_until_there_is_another(told: Callable[..., list[tuple[str, str]]]) -> None:
    [(state, fix)] = told()
    assert (state, "customers master-key" in fix) == ("warn", True)
    assert told(master_key=OURS) == [("warn", "orderwright customers rewrap")]


def test_a_former_master_key_is_told_until_all_keys_are_wrapped_anew(
    told: Callable[..., list[tuple[str, str]]], database: str
) -> None:
    assert told(master_key=OURS) == []
    changed = {"master_key": ANOTHER, "former_master_key": OURS}
    assert told(**changed) == [("warn", "orderwright customers rewrap")]
    with Runtime(load({"database_url": database, **changed}, environment={})[0]) as runtime:
        assert runtime.customers.rewrap(on_progress=lambda _done, _total: None, stopping=lambda: False) == 1
    assert told(master_key=ANOTHER) == []
    [(state, _)] = told(master_key=OURS)
    assert state == "fail"


def test_people_in_plain_text_are_told(told: Callable[..., list[tuple[str, str]]], database: str) -> None:
    execute(database, PLAIN)
    assert told(master_key=OURS) == [("warn", "orderwright customers seal, as the owner")]
