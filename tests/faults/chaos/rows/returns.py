"""Worker crashes while return labels are bought and refunded, and while returns are refunded or exchanged."""

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.waiting import await_that


@row(
    "F1r",
    "kill -9 between a return label, its refund or a settlement and the commit",
    group="picks_and_refunds",
    level="N",
)
def during_returns(run: Run) -> None:
    """Close all orders first, so that the failpoint fires on the calls for their returns."""
    run.submit(12)
    run.await_closed(1.0)
    operate, orders = run.shop.operator.run, [order["order_id"] for order in run.orders]
    run.arm("after_call_before_commit:kill@6")  # random kills can hit one job until it becomes a dead letter
    codes = operate([["returns", "create", order_id, "--all", "--label"] for order_id in orders])
    returned = [order_id for order_id, code in zip(orders, codes, strict=True) if code == 0]
    assert len(returned) >= 6, f"only {len(returned)} returns were created"
    await_that(
        lambda: (
            run.count("ReturnLabelPurchased", "returns") + run.count("ReturnLabelFailed", "returns") >= len(returned)
        ),
        within_s=90,
    )
    endings = [["cancel"], ["receive", "--restock", "--refund"], ["receive", "--restock", "--exchange"]]
    assert not any(operate([["returns", *endings[n % 3], order_id, "1"] for n, order_id in enumerate(returned)]))
    run.await_fired(4)
    run.arm("none")
    await_that(lambda: run.count("ReturnLabelRefunded", "returns") and run.count("Refunded", "payment"), within_s=60)
