"""Test that the returns invariants hold for random command sequences, and that the sequences detect injected bugs."""

from collections import Counter

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.commands import handler
from orderwright.domain.payment import Payment
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.accounts.refund_outcome import refund_outcome
from orderwright.domain.process.core.order_view import with_originals
from orderwright.domain.process.payments import refunds
from orderwright.domain.process.returns import eligibility, restocking, settlement
from orderwright.domain.returns import Return, Returns
from orderwright.domain.values import by_line
from tests.kit.plugins.seeds import run_seed
from tests.kit.return_histories import violations
from tests.kit.shop.shop import Shop

BATCH_SIZE = 25


def constant(value):
    return lambda _original: lambda *_: value


def all_requested(_original):
    return lambda item: by_line(item.opened.units)


def with_digital_goods(_original):
    return lambda view: {number: parcel for number, parcel in view.fulfillments.items() if parcel.handed_over}


def free_of_fees(original):
    def approve(view, request, amount, **options):
        fee = view.returns.credits[-1].fee if request.reason == "returned" else 0
        return original(view, request, amount + fee, **options)

    return approve


def at_own_price(original):
    return lambda view, _paid, *rest: original(view, view, *rest)


def without_links(original):
    return lambda target, requests: original(
        target, [requests[0], *(replace(r, events=r.events[:1]) for r in requests[1:])]
    )


# The seed to start the search at, the violated property, the attribute to patch, and a function that replaces it.
BUGS = {
    "earlier returns are forgotten": (7, "returned", eligibility, "_unreserved", lambda _: eligibility.shipped_units),
    "digital units are returned": (4, "returned: line 2", eligibility, "shipped_parcels", with_digital_goods),
    "units arrive repeatedly": (0, "returned", Return, "outstanding", all_requested),
    "units are settled before they arrive": (1, "compensated", Return, "to_settle", all_requested),
    "replaced units stay refundable": (3, "compensated", Returns, "replaced", constant(Counter())),
    "refunded units are replaced": (5, "compensated", settlement, "_require_uncompensated", constant(None)),
    "a replacement refunds its own price": (28, "amount", settlement, "_credit", at_own_price),
    "the fee is not withheld": (3, "amount", refunds, "approve_amount", free_of_fees),
    "refunds exceed captures": (0, "K40", Payment, "refundable", constant(5000)),
    "the stock is not updated": (0, "restocked", restocking, "on_stocks", constant(())),
    "reconciliation sees missing stock": (0, "reconcile: restock", restocking, "on_stocks", constant(())),
    "the link is not stored": (1, "replacement", handler, "append", without_links),
    "reconciliation sees a missing link": (1, "reconcile: replacement", handler, "append", without_links),
}


@pytest.mark.slow
@pytest.mark.parametrize("batch", [0, *(pytest.param(batch, marks=pytest.mark.night) for batch in range(1, 8))])
def test_the_properties_hold_in_random_histories(batch, capsys):
    first = run_seed() * 1000 + batch * BATCH_SIZE
    for seed in range(first, first + BATCH_SIZE):
        capsys.readouterr()  # keeps only the commands of the failing history
        assert violations(seed) == [], f"seed {seed}"


@pytest.mark.parametrize("name", BUGS)
@pytest.mark.night
def test_random_histories_catch_a_seeded_bug(name, monkeypatch):
    first, expected, owner, attribute, mutate = BUGS[name]
    with monkeypatch.context() as patch:
        patch.setattr(owner, attribute, mutate(getattr(owner, attribute)))
        caught = next(
            s
            for s in range(first, first + 200)
            if any(v.removeprefix("K42 ").startswith(expected) for v in violations(s))
        )
    assert violations(caught) == []


@pytest.mark.slow
def test_the_refunds_of_returns_agree_with_the_balance_in_random_histories(monkeypatch):
    work = Shop.work
    disagreements, seen = [], set()

    def work_and_compare(shop):
        work(shop)
        paid = shop.view("o1")
        total = Counter()
        for credit in paid.returns.credits:
            parts = refund_outcome(with_originals(shop.view(credit.order_id), shop.view), credit.number).parts()
            total.update(parts)
            if any(amount < 0 for amount in parts.values()) or sum(parts.values()) != credit.amount.amount:
                disagreements.append((credit, parts))
        money = balance(paid) if total else None
        if money and (total["refunded"] > money.returned or total["owed"] + total["failed"] > money.owed):
            disagreements.append((total, money))
        seen.update(total)

    monkeypatch.setattr(Shop, "work", work_and_compare)
    for seed in range(run_seed() * 1000, run_seed() * 1000 + BATCH_SIZE):
        violations(seed)
        assert disagreements == [], f"seed {seed}"
    assert "refunded" in seen
