"""Worker crashes before and after the `run` and the `undo` of a custom step, and workers that lack a step."""

import psycopg

from tests.faults.chaos.groups import CUSTOM_STEPS
from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import TIMEOUT_S, Run
from tests.kit.custom_steps.logged_steps import CALL_LOG, WAITING_COUNTRY
from tests.kit.waiting import Condition, await_that

GROUP = "custom_steps"
LACKING_STEPS = ("this worker lacks rules or steps",)
ORDERS_PER_POINT = 3
"""With two workers, one of them makes a second call, at which the failpoint fires."""


def logged_calls(run: Run) -> list[tuple[str, str]]:
    """Return the key and the action of each call for this row's orders."""
    lines = (run.shop.folder / CALL_LOG).read_text(encoding="utf-8").splitlines()
    return [(key, action) for action, key in map(str.split, lines) if key.startswith(f"{run.row.number}-")]


def check_calls(run: Run, actions: list[str]) -> None:
    """Check that each step started once and got these calls in this order, and that a crash repeated one of them."""
    run.await_closed(1.0)
    prefix = f"{run.row.number}-"
    calls = logged_calls(run)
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


def deploy_steps(run: Run, *workers: str) -> None:
    run.arm("none", *workers, ORDERWRIGHT_CUSTOM_STEPS=CUSTOM_STEPS)


def remove_steps(run: Run) -> None:
    """Restart the workers without custom steps, as the group's other rows need them, and confirm the removal."""
    run.arm("none")
    assert run.command("rules", "remove", "step:erp", "step:engraving", "--yes") == 0


def submit_waiting_orders(run: Run, count: int) -> list[str]:
    """Return the IDs of new orders that wait for a report of `erp`, and will then need `engraving`."""
    run.shop.configure_simulator(reject_share=0.0, hard_decline_share=0.0)
    orders = run.new_orders(count)
    for order in orders:
        order["ship_to"]["country"] = WAITING_COUNTRY
    run.submit_orders(orders, seconds=0.1)
    await_that(lambda: run.count("CustomStepReturned", "process") == count, within_s=TIMEOUT_S)
    return [order["order_id"] for order in orders]


def cancel_and_complete(run: Run, *, cancelled: list[str], completed: list[str]) -> None:
    commands = [["orders", "cancel", order_id] for order_id in cancelled]
    commands += [["steps", "complete", order_id, "erp"] for order_id in completed]
    assert not any(run.shop.operator.run(commands))
    run.record_fault()


def await_without_failures(run: Run, condition: Condition) -> None:
    await_that(lambda: condition() or run.count("StepFailed", "process"), within_s=TIMEOUT_S)
    failures = run.count("StepFailed", "process")
    assert not failures, f"{failures} jobs became dead letters"
    assert not run.query("SELECT dependency FROM breaker_transitions WHERE starts_with(dependency, 'step:')")


def check_each_call_was_made_once(run: Run, *, undone: list[str], engraved: list[str]) -> None:
    await_without_failures(run, lambda: run.closed() == len(run.orders))
    calls = logged_calls(run)
    assert len(calls) == len(set(calls)), "a call was repeated"
    assert {key.partition(":")[0] for key, action in calls if action == "undo"} == set(undone)
    assert {key.partition("+")[0] for key, _ in calls if ":engraving:" in key} == set(engraved)


@row(
    "F275", "a rolling deploy: only one of two workers has the new custom steps", group="rabbitmq", errors=LACKING_STEPS
)
def rolling_deploy(run: Run) -> None:
    new, old = run.shop.workers()
    deploy_steps(run, new.name)
    old.stop()  # so that the new worker plans the steps of every order
    orders = submit_waiting_orders(run, 16)
    old.start()
    is_registered = f"SELECT id FROM holders WHERE name = '{old.name}' AND NOT holder_is_gone(id)"
    await_that(lambda: run.query(is_registered), within_s=TIMEOUT_S)
    cancel_and_complete(run, cancelled=orders[:8], completed=orders[8:])
    await_without_failures(run, lambda: run.closed() >= 12)
    old.stop()
    deploy_steps(run, old.name)
    check_each_call_was_made_once(run, undone=orders[:8], engraved=orders[8:])
    remove_steps(run)


@row(
    "F276",
    "a rollback: no worker has the custom steps of open orders, until the next deploy",
    group="rabbitmq",
    errors=LACKING_STEPS,
)
def rollback(run: Run) -> None:
    deploy_steps(run)
    orders = submit_waiting_orders(run, 8)
    remove_steps(run)
    cancel_and_complete(run, cancelled=orders[:4], completed=orders[4:])
    waiting = "SELECT DISTINCT order_id FROM step_runs WHERE step IN ('custom', 'undo') AND last_error <> ''"
    await_without_failures(run, lambda: len(run.query(waiting)) == len(orders))
    with psycopg.connect(run.shop.dsn, autocommit=True) as connection:  # the rollback lasts for an hour
        aging = "UPDATE step_runs SET first_tried_at = now() - interval '1 h' WHERE order_id = %s AND step = 'undo'"
        connection.execute(aging, [orders[0]])
    run.await_finding("refused or late steps", f"{orders[0]}: .*undo the step erp")
    assert not run.query("SELECT order_id FROM step_runs WHERE step IN ('custom', 'undo') AND failed_at <> '{}'")
    assert run.command("steps", "skip", orders[0], "erp", "--reason", "removed from the ERP manually") == 0
    await_without_failures(run, lambda: run.closed() == 1)
    deploy_steps(run)
    check_each_call_was_made_once(run, undone=orders[1:4], engraved=orders[4:])
    remove_steps(run)
