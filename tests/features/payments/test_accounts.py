"""Test that a customer pays exactly the price with every way of paying, and that the model detects injected bugs."""

from contextlib import closing

import pytest

from orderwright.domain.process.accounts import balance, parcel_cash, payer
from orderwright.domain.process.payments import awaited_payment
from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.checker.refunds import refunds_are_exact
from tests.kit.parameters import slow_after
from tests.kit.payments.accounts import Account, run
from tests.kit.payments.histories import generate_account, shrink, violation
from tests.kit.plugins.seeds import run_seed

BATCH_SIZE = 15
REGRESSIONS = {
    "an unpaid invoice is cancelled": "invoice: cancel",
    "goods are added to cash on delivery": "cash: add",
    "goods are added after the first parcel has used a gift card": "cash gift_card split: ship; add",
    "added goods use the cash of cancelled ones": "cash split: cancel 1; cancel 1; ship; add; add; add",
    "added goods need no payment": "cash large_gift_card split: cancel 1; cancel 1; ship; add",
    "a refused parcel is reshipped": "cash: ship; refuse; reship",
    "a refused replacement is reshipped": "cash: ship; refuse; reship; ship; refuse; reship; ship; deliver",
    "an invoice falls after an edit of a partly shipped order": "invoice split: ship; add paid_now; refund_shipping",
    "an unreported parcel comes back": "cash: ship; wait; refuse; refund_parcel",
    "nobody reports a replacement": "cash: ship; wait; refuse; reship; ship; wait",
    "a gift card pays for one of two unreported parcels": "cash large_gift_card split: ship; stock; ship; wait",
    "goodwill is granted for a payment outside the gateway": "paypal: ship; goodwill",
    "a refund outside the gateway is withdrawn": "paypal: ship; deliver; refund_by_mistake unit",
    "a cancellation after goodwill exceeds the gateway's money": "prepaid large_gift_card split: goodwill; cancel 2",
    "a refunded parcel is found before the claim for another one": (
        "cash gift_card split: ship; stock; ship; lose; lose; refund_parcel; find_refunded; refund_parcel"
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("batch", [0, *(pytest.param(batch, marks=pytest.mark.night) for batch in range(1, 30))])
def test_the_account_ends_even_in_random_histories(batch):
    first = run_seed() * 1000 + batch * BATCH_SIZE
    for seed in range(first, first + BATCH_SIZE):
        history = generate_account(seed)
        if message := violation(history, run):
            command = f"python -m tests.features.payments --accounts '{shrink(history, run)}'"
            pytest.fail(f"{message}\nTrace it with: {command}")


@pytest.mark.parametrize("name", slow_after(2, REGRESSIONS))
def test_the_account_ends_even_in_histories_that_once_failed(name):
    run(REGRESSIONS[name])


@pytest.mark.night
@pytest.mark.parametrize(
    ("module", "function", "history", "expected"),
    [
        (payer, "promised", "invoice: cancel", "balance"),
        (awaited_payment, "invoice_in_question", "invoice: pay_unnoticed; cancel", "lapsed"),
        (balance, "beyond_gateway", "prepaid large_gift_card: goodwill; cancel 2", "lapsed"),
        (parcel_cash, "passed_on", "cash: ship; refuse; reship", "balance"),
    ],
)
def test_the_model_finds_an_amount_that_is_left_out(monkeypatch, module, function, history, expected):
    run(history)
    monkeypatch.setattr(module, function, lambda *_: 0)
    assert violation(history, run).startswith(expected)


def test_the_checker_finds_the_repayment_of_money_that_was_only_promised():
    account = Account({"paypal"}, print)
    with closing(account.shop):
        for action in ("submit", "cancel", "repay"):
            account.step(action)
        corrupted = MutableEvidence(account.shop.evidence())
    corrupted.event("OrderPlaced", "o1")["data"]["settled"][0]["paid_later"] = True
    assert list(refunds_are_exact(corrupted.evidence())) == [("o1", "4999 went back, but at most 0 was received")]
