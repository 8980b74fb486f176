"""Encrypted personal data stays readable when a process crashes during submission."""

import signal
from pathlib import Path

import pytest

from tests.kit.checker.api import collect_evidence
from tests.kit.checker.personal_data import encrypted_data_is_readable
from tests.kit.program import Program, order_file


@pytest.mark.parametrize(("point", "stored"), [("before_accept", 0), ("after_accept_before_announce", 3)])
def test_crash_between_storing_key_and_event_leaves_all_data_decryptable(
    program: Program, database: str, tmp_path: Path, point: str, stored: int
) -> None:
    orders = order_file(tmp_path / "o.jsonl", 3)
    crash_env = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": f"{point}:kill@1"}
    assert program.call("submit", orders, **crash_env).code == -signal.SIGKILL
    after_crash = collect_evidence(database)
    (key,) = (row for row in after_crash.rows("person_keys") if row["name"])
    assert len(after_crash.events) == stored

    assert program.call("submit", orders).code == 0
    evidence = collect_evidence(database)
    people = [evidence.keys.person(event.data) for event in evidence.of_type("OrderPlaced")]
    assert [person and person["customer_id"] for person in people] == ["C-1"] * 3
    assert {event.data["customer"] for event in evidence.of_type("OrderPlaced")} == {key["owner"]}
    assert list(encrypted_data_is_readable(evidence)) == []
