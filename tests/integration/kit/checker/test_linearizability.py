"""Tests of the linearizability checker for runtime settings (K29)."""

import random
from itertools import count, pairwise

import pytest

from tests.kit.checker.evidence import Row
from tests.kit.checker.linearizability import Call, linearizability_violations
from tests.kit.checker.settings import settings_violations

pytestmark = pytest.mark.night


def read(began: float, ended: float, version: int, value: str = "", client: str = "reader") -> Call:
    return Call(client=client, kind="read", began=began, ended=ended, version=version, value=value or f"v{version}")


def change(began: float, ended: float, version: int, value: str = "") -> Call:
    written = value or f"v{version}"
    return Call(
        client="w", kind="change", began=began, ended=ended, expected=version - 1, version=version, value=written
    )


def rejected(began: float, ended: float, expected: int, found: int | None) -> Call:
    return Call(client="w", kind="refused", began=began, ended=ended, expected=expected, version=found, value="x")


def lost(began: float, expected: int, value: str = "") -> Call:
    return Call(client="w", kind="lost", began=began, expected=expected, value=value or f"v{expected + 1}")


EMPTY = read(0, 1, 0, "{}")
LINEARIZABLE = {
    "nothing happened": [],
    "sequential calls": [EMPTY, change(2, 3, 1), read(4, 5, 1), change(6, 7, 2), read(8, 9, 2)],
    "a read concurrent with a change may see the new value": [change(0, 9, 1), read(1, 2, 1), read(3, 4, 1)],
    "a read concurrent with a change may see the old value": [
        change(0, 9, 1),
        read(1, 2, 0, "{}"),
        read(3, 4, 1),
    ],
    "one of two conflicting changes is rejected": [change(0, 9, 1), rejected(0, 9, 0, 1)],
    "a rejection omits the current version": [change(0, 9, 1), rejected(0, 9, 0, None)],
    "a lost change happened": [lost(0, 0), read(5, 6, 1)],
    "a lost change never happened": [
        lost(0, 0),
        read(5, 6, 0, "{}"),
        change(7, 8, 1, "other"),
        read(9, 10, 1, "other"),
    ],
    "a lost change happened late": [lost(0, 0), read(5, 6, 0, "{}"), read(7, 8, 1), change(9, 10, 2)],
    "of two lost changes the later one happened": [lost(0, 0, "a"), lost(1, 0, "b"), read(5, 6, 1, "b")],
}
NOT_LINEARIZABLE = {
    "a stale read": [change(0, 1, 1), read(2, 3, 0, "{}")],
    "a non-monotonic read": [change(0, 9, 1), read(1, 2, 1), read(3, 4, 0, "{}")],
    "two readers disagree about the order": [
        change(0, 9, 1),
        read(1, 2, 1, client="a"),
        read(3, 4, 0, "{}", client="b"),
    ],
    "an update was lost": [change(0, 1, 1, "a"), change(2, 3, 1, "b")],
    "two changes made the same version at once": [change(0, 9, 1, "a"), change(0, 9, 1, "b")],
    "a value that was never written": [change(0, 1, 1, "a"), read(2, 3, 1, "b")],
    "a version that was never written": [change(0, 1, 1), read(2, 3, 2)],
    "an acknowledged change is lost": [change(0, 1, 1), read(2, 3, 0, "{}"), change(4, 5, 1, "other")],
    "a change skipped a version": [
        Call(client="w", kind="change", began=0, ended=1, expected=0, version=2, value="v2"),
        read(2, 3, 2),
    ],
    "rejected without a conflict": [EMPTY, rejected(2, 3, 0, 0)],
    "rejected because of a future version": [change(0, 1, 1), rejected(2, 3, 0, 2), change(4, 5, 2)],
    "a lost change took effect before its request": [read(0, 1, 1), lost(5, 0)],
    "a lost change happened twice": [lost(0, 0, "a"), read(1, 2, 1, "a"), change(3, 4, 2, "b"), read(5, 6, 3, "a")],
    "a lost change that was seen is gone": [lost(0, 0, "a"), read(1, 2, 1, "a"), read(3, 4, 0, "{}")],
}


@pytest.mark.parametrize("calls", LINEARIZABLE.values(), ids=LINEARIZABLE.keys())
def test_linearizable_history_passes(calls: list[Call]) -> None:
    assert linearizability_violations(calls) == []


@pytest.mark.parametrize("calls", NOT_LINEARIZABLE.values(), ids=NOT_LINEARIZABLE.keys())
def test_non_linearizable_history_fails(calls: list[Call]) -> None:
    assert linearizability_violations(calls)


def test_finding_names_the_blocking_call() -> None:
    [finding] = linearizability_violations([change(0, 1, 1), read(2, 3, 0, "{}")])
    assert finding == "at version 1 (v1) cannot come next: reader read version 0 ({}) after 2.000000 and 3.000000"


def simulated(rng: random.Random, calls: int) -> list[Call]:
    """Generate the history of a correct register with concurrent clients and some lost responses."""
    moments, state, history = count(), (0, "{}"), list[Call]()
    for number in range(calls):
        at = float(next(moments) * 10)
        began, ended = at - rng.uniform(0, 40), at + rng.uniform(0, 40)
        expected = state[0] - rng.choice([0, 0, 0, 1])
        if rng.random() < 0.5:
            history.append(read(began, ended, *state))
        elif rng.random() < 0.2:
            value, happened = f"x{number}", rng.random() < 0.5
            history.append(lost(began, expected, value))
            state = (expected + 1, value) if happened and expected == state[0] else state
        elif expected != state[0]:
            history.append(rejected(began, ended, expected, state[0]))
        else:
            state = (expected + 1, f"x{number}")
            history.append(change(began, ended, *state))
    return history


@pytest.mark.parametrize("seed", range(20))
def test_random_histories_of_a_correct_register_pass(seed: int) -> None:
    assert linearizability_violations(simulated(random.Random(seed), 200)) == []


@pytest.mark.parametrize("seed", range(20))
def test_stale_read_is_detected_at_any_position(seed: int) -> None:
    """The stale read returns a version that was replaced before the read began."""
    calls = simulated(random.Random(seed), 100)
    changes = [call for call in calls if call.kind == "change"]
    stale = [
        (index, former)
        for index, call in enumerate(calls)
        for former, later in pairwise(changes)
        if call.kind == "read" and later.ended < call.began
    ]
    index, former = random.Random(seed).choice(stale)
    calls[index] = read(calls[index].began, calls[index].ended, former.version or 0, former.value or "")
    assert linearizability_violations(calls)


def line(call: str, client: str = "w", **fields: object) -> Row:
    return {"client": client, "call": call, **fields}


SET = line("change", began=1.0, ended=2.0, expected=4, values={"a": 1}, outcome="done", version=5)
BEFORE = line("start", version=4, values={})


def test_a_history_may_begin_at_any_version() -> None:
    assert settings_violations([BEFORE, SET, line("read", began=3.0, ended=4.0, version=5, values={"a": 1})]) == []
    assert settings_violations([SET])


def test_process_may_lag_but_not_revert() -> None:
    late = line("seen", "worker", at=9.0, version=4, values={})
    current = line("seen", "worker", at=10.0, version=5, values={"a": 1})
    assert settings_violations([BEFORE, SET, late, current]) == []
    assert settings_violations([BEFORE, SET, current, {**late, "at": 11.0}]) == [
        "worker reverted from version 5 to version 4"
    ]


def test_applying_unwritten_settings_is_a_violation() -> None:
    [problem] = settings_violations([BEFORE, SET, line("seen", "worker", at=9.0, version=5, values={"a": 2})])
    assert problem == 'worker applied version 5 ({"a":2}) without a write'
