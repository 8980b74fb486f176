"""Release 0.4.0 refunded a cancelled line only after the last parcel. The upgrade pays it, unless staff may have."""

from tests.kit.docs.page import Page, run
from tests.kit.program import Program, order_line
from tests.kit.servers.stripe import SECRET_KEY
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import RELEASE_0_4_0, await_event, checkout_release

GUIDE = Page("docs/operations/upgrade.md")
LINES = [
    {"sku": sku, "quantity": 1, "amount": amount} for sku, amount in {"CUP": 6000, "POT": 3000, "LID": 2000}.items()
]


def test_a_deferred_refund_is_paid_once(empty_database, simulator, stripe_account, tmp_path):
    environment = {
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
        "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
        "ORDERWRIGHT_STRIPE_URL": stripe_account.url,
    }
    old = checkout_release(RELEASE_0_4_0, tmp_path / "old", environment)
    new = Program(tmp_path, environment)
    payments = {number: stripe_account.paid(11_000, capture_method="automatic") for number in (1, 2, 3)}

    def refunded():
        refunds = stripe_account.all("refund")
        return [sum(r["amount"] for r in refunds if r["payment_intent"] == payment) for payment in payments.values()]

    def money_owed(order):
        items = run(new, f"orders show {order} --json").json()["attention"]
        return [item["item"] for item in items if item["kind"] == "money_owed"]

    run(old, "migrate up")
    run(old, "stock receive MAIN CUP 3 --delivery D-1")
    for number, payment in payments.items():
        assert (
            old.call(
                "submit", "-", stdin=order_line(number, lines=LINES, total=11_000, payment={"token": payment})
            ).code
            == 0
        )
    with old.running("worker") as worker:
        for number in payments:
            await_event(old, "Captured", f"payment-A-{number}")
            run(old, f"orders cancel A-{number} --line 2:1 --reason customer")
            await_event(old, "LinesCancelled", f"order-A-{number}")
        run(old, "payments refund A-2 --amount 30.00 --reason not_sent")
        run(old, "payments refund A-3 --amount 5.00")
        await_event(old, "Refunded", "payment-A-2")
        await_event(old, "Refunded", "payment-A-3")
        worker.stop()
    assert refunded() == [0, 3000, 500]

    run(new, "migrate up")
    run(new, "jobs audit")
    run(new, GUIDE.span("jobs rebuild"))
    statuses = {row["order_id"]: row["payment"] for row in run(new, "orders list --json").json()}
    assert statuses == {"A-1": "paid", "A-2": "partially_refunded", "A-3": "partially_refunded"}
    with new.running("worker"):
        await_event(new, "Refunded", "payment-A-1")
        await_event(new, "StepFailed", "process-A-2")
        await_event(new, "StepFailed", "process-A-3")
        in_bulk = new.call("dlq", "retry", "--all-matching", "step=refund", "--reason", "outage", "--yes")
        assert "may repeat an earlier one" in in_bulk.out + in_bulk.err
        [letter] = run(new, "dlq list order=A-2 --json").json()
        assert "orderwright payments withdraw A-2 2" in run(new, f"dlq show {letter['id']}").out
        assert refunded() == [3000, 3000, 500]
        assert [money_owed(f"A-{number}") for number in payments] == [[], ["refund-2"], ["refund-2"]]

        run(new, GUIDE.span("payments withdraw ORDER NUMBER").replace("ORDER NUMBER", "A-2 2"))
        run(new, GUIDE.span("dlq retry").replace("ORDER", "A-3"))
        await_that(lambda: refunded() == [3000, 3000, 3500], refunded, within_s=60)
        run(new, "stock receive MAIN LID 3 --delivery D-2")
        for number in payments:
            await_event(new, "OrderClosed", f"order-A-{number}")
    assert refunded() == [3000, 3000, 3500]
    assert [money_owed(f"A-{number}") for number in payments] == [[], [], []]
    run(new, "reconcile")
