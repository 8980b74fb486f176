"""EasyPost faults: lost responses, crashes during a label purchase, and labels voided in EasyPost's dashboard."""

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import Run
from tests.kit.servers.easypost import FAULTS, FakeEasyPost
from tests.kit.waiting import await_that

GROUP = "easypost"


def _account(run: Run, *, auto_deliver: bool = True) -> FakeEasyPost:
    account = run.shop.plan.easypost
    assert account is not None
    account.faults.clear()
    account.auto_deliver = auto_deliver
    return account


def _submit(run: Run, count: int) -> list[str]:
    """Submit domestic orders, because the export of a free item waits for an operator to enter its value."""
    batch = run.new_orders(count)
    for order in batch:
        order["ship_to"]["country"] = "US"
    run.submit_orders(batch)
    return [order["order_id"] for order in batch]


@row("F77b", "EasyPost fails before and after it creates, sells or returns a label", group=GROUP, level="N")
def lost_responses(run: Run) -> None:
    account = _account(run)
    for operation in ("create", "buy", "download", "get"):
        account.faults[operation] = run.rng.sample(FAULTS, len(FAULTS))
    account.faults["buy"].append(lambda: run.hold(3))  # longer than the timeout
    _submit(run, 12)
    run.await_closed(1, within_s=60)
    run.record_fault(4 * len(FAULTS) + 1 - sum(map(len, account.faults.values())))


@row("F77c", "workers are killed while EasyPost sells a label", group=GROUP, level="N")
def killed_during_purchase(run: Run) -> None:
    def kill_workers() -> None:
        for role in run.shop.workers():
            run.kill(role.name)

    _account(run).faults["buy"] = ["", "", kill_workers]
    _submit(run, 12)
    run.await_closed(1, within_s=60)


@row("F77e", "kill -9 between buying a label from EasyPost and storing it", group=GROUP, level="N")
def killed_before_storing(run: Run) -> None:
    _account(run)
    run.arm("after_label_purchase:kill@3")
    _submit(run, 12)
    run.disarm_after(2)
    run.await_closed(1, within_s=60)


@row("F77d", "labels are voided in EasyPost's dashboard, and refund responses are lost", group=GROUP, level="N")
def voided_labels(run: Run) -> None:
    """One order's labels are voided and replaced. The other orders are cancelled."""
    account = _account(run, auto_deliver=False)
    account.faults["refund"] = list(FAULTS)
    run.shop.configure_simulator(pick_ms=3_600_000, reject_share=0, hard_decline_share=0, soft_decline_share=0)
    first, *others = _submit(run, 5)
    await_that(
        lambda: (
            len(others) < run.count("FulfillmentCreated", "fulfillment") == run.count("PickAccepted", "fulfillment")
        ),
        within_s=60,
    )
    for shipment in account.bought():
        if shipment["reference"].startswith(f"{first}+"):
            account.void(shipment)
            run.record_fault()
    await_that(lambda: run.count("LabelVoided", "fulfillment") == run.injected, within_s=60)
    for order_id in others:
        run.shop.operator.cancel(order_id)
    account.auto_deliver = True
    run.shop.configure_simulator(pick_ms=0)
    assert run.command("orders", "release", first) == 0
    run.await_closed(1, within_s=60)
    assert all(shipment["refund_status"] or shipment["status"] == "delivered" for shipment in account.bought())
