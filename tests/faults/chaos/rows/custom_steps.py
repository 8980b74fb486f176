"""Worker crashes before and after the `run` and the `undo` of a custom step."""

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import TIMEOUT_S, Run
from tests.kit.custom_steps.logged_steps import CALL_LOG, WAITING_COUNTRY
from tests.kit.waiting import await_that

GROUP = "custom_steps"
ORDERS_PER_POINT = 3
"""With two workers, one of them makes a second call, at which the failpoint fires."""


def check_calls(run: Run, actions: list[str]) -> None:
    """Check that each step started once and got these calls in this order, and that a crash repeated one of them."""
    run.await_closed(1.0)
    prefix = f"{run.row.number}-"
    lines = (run.shop.folder / CALL_LOG).read_text(encoding="utf-8").splitlines()
    calls = [(key, action) for action, key in map(str.split, lines) if key.startswith(prefix)]
    started = f"SELECT data->>'key' FROM events WHERE type = 'CustomStepStarted' AND stream LIKE 'process-{prefix}%'"
    keys = [key for (key,) in run.query(started)]
    assert set(calls) == {(key, action) for key in keys for action in actions}
    assert all(key.endswith(":1") for key in keys)
    by_key = sorted(calls, key=lambda call: call[0])
    assert by_key == sorted(calls), "a run followed its undo"
    assert len(calls) > len(set(calls)), "no call was repeated"
    run.notes.append(f"{len(calls) - len(set(calls))} repeated calls")


@row("F1s", "kill -9 before and after the run of a custom step", group=GROUP)
def around_the_run(run: Run) -> None:
    for point in ("before_step_run", "after_step_run"):
        run.arm(f"{point}:kill@2")
        fired = run.fired()
        run.submit(ORDERS_PER_POINT, seconds=0.1)
        run.await_fired(fired + 1)
    run.arm("none")
    check_calls(run, ["run"])


@row("F1u", "kill -9 before and after the undo of a custom step", group=GROUP)
def around_the_undo(run: Run) -> None:
    orders = run.new_orders(2 * ORDERS_PER_POINT)
    for order in orders:
        order["ship_to"]["country"] = WAITING_COUNTRY
    run.submit_orders(orders, seconds=0.1)
    await_that(lambda: run.count("CustomStepReturned", "process") == len(orders), within_s=TIMEOUT_S)
    for point, batch in (("before_step_undo", orders[::2]), ("after_step_undo", orders[1::2])):
        run.arm(f"{point}:kill@2")
        fired = run.fired()
        assert not any(run.shop.operator.run([["orders", "cancel", order["order_id"]] for order in batch]))
        run.await_fired(fired + 1)
    run.arm("none")
    check_calls(run, ["run", "undo"])
