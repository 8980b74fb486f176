"""Worker crashes after a pick request or a refund. Each must take effect exactly once."""

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.waiting import await_that

GROUP = "picks_and_refunds"


@row("F1c", "kill -9 between a pick request and its commit", group=GROUP, level="N")
def after_the_pick(run: Run) -> None:
    """Queue up the picks first, so that the failpoint fires on pick calls."""
    assert run.command("settings", "set", "paused=pick", "--reason", "a full warehouse") == 0
    run.submit(30)
    await_that(lambda: run.queued_runs("pick") >= 15, within_s=60)
    run.arm(f"after_call_before_commit:kill@20%;seed={run.seed}")
    assert run.command("settings", "unset", "paused", "--reason", "there is room") == 0
    run.await_fired(4)
    run.arm("none")
    run.await_closed(0.9)


@row("F1d", "kill -9 between a refund and its commit", group=GROUP, level="N")
def after_the_refund(run: Run) -> None:
    """Close all orders first, so that the failpoint fires on refund calls."""
    run.submit(30)
    run.await_closed(1.0)
    run.arm(f"after_call_before_commit:kill@20%;seed={run.seed}")
    requested = run.shop.operator.refund([order["order_id"] for order in run.orders])
    assert requested >= 15, f"only {requested} refunds were requested"
    run.await_fired(4)
    run.arm("none")
    await_that(lambda: run.count("Refunded", "payment") >= requested, within_s=60)
