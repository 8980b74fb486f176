"""Worker crashes while an order edit takes its second payment."""

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.waiting import await_that


@row("F1e", "kill -9 between the authorization of a surcharge and the commit", group="gateway")
def during_an_edit(run: Run) -> None:
    """Edit an order that waits for stock, so that the failpoint fires on the calls of the edit."""
    [order], sku = run.new_orders(1), f"EDITED-{run.seed}"
    lines = [{"sku": f"MISSING-{run.seed}", "quantity": 1, "amount": 700}]
    order.update(lines=lines, currency="EUR", shipping=0, total=700, shipping_policy="ship-partial")
    run.submit_orders([order], seconds=0.1)
    await_that(lambda: run.count("FulfillmentPlanned"), within_s=30)
    run.arm("after_call_before_commit:kill@1")
    run.shop.operator.receive([("EAST", sku, 1)])
    options = ("--swap", f"1:{sku}:9.50", "--payment", "tok_edit", "--yes")  # no projector may have read the new SKU
    assert run.command("orders", "edit", order["order_id"], *options) == 0
    run.await_fired(1)
    run.arm("none")
    run.await_closed(1)
    assert (run.count("OrderEdited"), run.count("Captured", "payment")) == (1, 2)
