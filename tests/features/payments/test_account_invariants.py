"""Test the invariants in the design note of `domain/process/accounts`. The comments give their numbers.

Real commands produce each history. The expected amounts come from the price list, the actions, the cash on the slips and
the provider's ledger, and never from a balance.
"""

from collections import Counter
from contextlib import closing
from datetime import timedelta
from random import Random

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.process.accounts.balance import balance, outside_account
from tests.kit.fixtures.shops import connect_in_memory  # noqa: F401
from tests.kit.parameters import slow_after
from tests.kit.payments.accounts import GIFT_CARDS, Account
from tests.kit.payments.histories import generate_account
from tests.kit.payments.oracle import PRICES, SHIPPING
from tests.kit.payments.scenario import GIFT_CARD, Scenario
from tests.kit.payments.storage import ORDER
from tests.kit.plugins.seeds import run_seed
from tests.kit.shop.connected import STAFF

TOTAL = 3 * PRICES["cup"] + PRICES["pot"] + SHIPPING
RARE_HISTORIES = [
    "invoice: goodwill; overpay 61; keep",
    "invoice: pay; cancel 2; repay; overpay 4999; reverse; reverse",
    "invoice: pay 1000; overpay 61; cancel 1; repay; overpay 4999",
    "prepaid large_gift_card: goodwill; cancel 2",
    "prepaid: ship; deliver; goodwill store_credit; repay",
    "invoice: ship; pay 1000; goodwill; pay_unnoticed; refund_shipping",
    "cash gift_card: ship; refuse; refund_parcel; repay",
    "paypal: goodwill; cancel; repay",
    "invoice gift_card: cancel 1; goodwill; pay 1000; pay; cancel 1; repay",
    "cash: ship; goodwill; refuse; reship; ship; deliver",
    "cash gift_card: ship; goodwill; repay; refuse",
]


def expect(view, function, *arguments, **expected):
    result = function(view, *arguments)
    assert {name: getattr(result, name) for name in expected} == expected


def clamp(amount, most):
    return max(0, min(amount, most))


@pytest.fixture
def rng(request):
    return Random(f"{run_seed()} {request.node.name}")


# --- outside_account ---


class CheckedAccount(Account):
    """The account model, which checks the outside account after each action instead of its own properties."""

    billed = TOTAL  # the highest price that the goods have had

    def cancel(self, line=None):
        before, wanted = self.shop.view(ORDER), self.wanted.copy()
        super().cancel(line)
        if "paypal" in self.options:  # 6
            expect(before, outside_account, wanted - self.wanted, owed_to_customer=max(0, self.held() - self.price()))

    def _check(self):
        view, held, price = self.shop.view(ORDER), self.held(), self.price()
        ended = [parcel for parcel in self._parcels("delivered", "resolved") if parcel.order_id != ORDER]
        reshipped = self.passed_on - sum(parcel.cash for parcel in ended)
        expect(
            view, outside_account, received=self.received + reshipped, returned=self.repaid, cleared=self.repaid
        )  # 1
        if self.unshipped and self.options & {"cash", "card"}:  # the model learns a parcel's amount when it ships
            assert clamp(held - price, held) <= outside_account(view).owed_to_customer <= held
            return

        on_delivery, uncollectible = self._cash("in_transit"), self._cash("lost", "returned")
        owed = clamp(held + on_delivery + reshipped + uncollectible - price, held)
        if not (uncollectible and self.is_shipping_refunded):  # the parcel's cash may include that shipping
            expect(view, outside_account, owed_to_customer=owed)  # 2
        invoice = max(0, price - held) if self._has_invoice() else 0
        expect(view, outside_account, awaited=invoice + on_delivery, due=0)  # 3
        if self.options & {"invoice", "transfer", "paypal"}:
            goods = self._value(self.wanted) + SHIPPING * bool(self.wanted)
            self.billed = max(self.billed, goods)
            if_paid = max(self.billed, self.received - self.kept)  # a kept excess pays no invoice
            expect(view, outside_account, also_owed_if_paid=max(0, if_paid - self.repaid - price - owed))  # 4
            expect(view, outside_account, refundable=price, total_price_decrease=self.billed - price)  # 5
            if self.wanted:
                expect(
                    view,
                    outside_account,
                    reductions=goods - price,
                    credited=max(0, goods - self.received + self.kept - invoice),
                )

    def _cash(self, *states):
        return sum(parcel.cash for parcel in self._parcels(*states) if parcel.order_id == ORDER)


def run_account(history):
    options, _, actions = history.partition(":")
    account = CheckedAccount(set(options.split()), print)
    account.trace(history)
    with closing(account.shop):
        for action in ("submit", *actions.split(";")):
            account.step(action)
        return account.shop.view(ORDER)


@pytest.mark.parametrize("number", slow_after(3, range(20)))
def test_the_outside_account_agrees_with_the_customers_money_in_random_histories(number):
    run_account(generate_account(run_seed() * 1000 + number))


@pytest.mark.slow
@pytest.mark.parametrize("history", RARE_HISTORIES)
def test_the_outside_account_agrees_with_the_customers_money_in_rare_histories(history):
    run_account(history)


def test_a_refund_of_cash_in_transit_is_owed_only_if_the_cash_arrives():
    view = run_account("cash: ship; refund_shipping")
    expect(view, outside_account, owed_to_customer=0, also_owed_if_paid=SHIPPING, refundable=TOTAL - SHIPPING)  # 4, 5


def test_cash_that_never_arrives_is_not_refundable():
    view = run_account("cash: ship; goodwill; refuse")
    expect(view, outside_account, owed_to_customer=0, also_owed_if_paid=0, refundable=0)  # 4, 5
    view = run_account("cash gift_card: ship; refund_shipping; repay; refuse")
    expect(
        view, outside_account, owed_to_customer=0, also_owed_if_paid=0, refundable=GIFT_CARDS["gift_card"] - SHIPPING
    )  # 5


def test_store_credit_is_owed_only_as_far_as_the_provider_has_not_returned_its_money(rng):
    credit, left = rng.randint(200, 400), rng.randint(1, 199)
    with closing(Ledger()) as order:
        order.do("ship", f"store_credit {credit}")
        expect(
            order.view, outside_account, transferred=credit, reductions=credit, owed_to_customer=credit, refundable=0
        )
        order.do(f"stripe_refund {TOTAL - left}")
        expect(order.view, outside_account, owed_to_customer=left, also_owed_if_paid=0)  # 2, 4


def test_money_that_the_gateway_returns_twice_does_not_lower_the_debt_for_a_gift_card():
    with closing(Ledger("gift_card")) as order:
        order.do("ship", f"store_credit {GIFT_CARD + 300}")
        expect(order.view, outside_account, transferred=300, owed_to_customer=GIFT_CARD + 300)
        order.do("stripe_refund 500", "dispute", "decide lost")
        expect(order.view, outside_account, owed_to_customer=GIFT_CARD)  # 2


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_refund_that_a_shop_does_not_explain_creates_no_claim_and_is_not_owed_again(connect_in_memory):  # noqa: F811
    shop = connect_in_memory(settings=STAFF)
    order = shop.order({"CUP": 1, "TEA": 1})
    total, cup, tea = shop.view(order).placed.total.amount, 995, 499
    shop.fake.refund(order, {"CUP": 1}, with_quantities=False)
    shop.settle()
    view = shop.view(order)
    expect(view, outside_account, received=total, returned=cup, unmatched_returned=cup)  # 1
    expect(view, outside_account, owed_to_customer=0, awaited=0, due=0, refundable=total - cup)  # 2, 3, 5
    expect(view, outside_account, Counter({2: 1}), owed_to_customer=tea)  # 6
    expect(
        view, outside_account, Counter({1: 1, 2: 1}), owed_to_customer=total - cup, also_owed_if_paid=0, refundable=0
    )


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_shops_cash_on_delivery_is_awaited_like_that_of_a_direct_order(connect_in_memory):  # noqa: F811
    shop = connect_in_memory(settings=STAFF, include_unpaid=True)
    view = shop.view(shop.order({"CUP": 2}, method="cod"))
    expect(view, outside_account, received=0, owed_to_customer=0, due=0, awaited=view.placed.total.amount)  # 3


@pytest.mark.slow
@pytest.mark.parametrize("platform", ["shopify"])
def test_a_shop_owes_no_more_for_cancelled_goods_than_its_refunds_have_left(connect_in_memory):  # noqa: F811
    shop = connect_in_memory(settings=STAFF)
    order = shop.order({"CUP": 3})
    total = shop.view(order).placed.total.amount
    shop.fake.refund(order, amount=total - 100)
    shop.settle()
    shop.execute(c.CancelOrder, order, lines={1: 1})
    shop.settle()
    expect(shop.view(order), outside_account, received=total, returned=total - 100, owed_to_customer=100)  # 1, 2


# --- _owed_by_staff ---


class Ledger(Scenario):
    """A prepaid order, with the amounts that its actions should lead to."""

    def __init__(self, *options):
        self.views = []
        super().__init__({"automatic", *options}, print)
        self.price = TOTAL
        self.held = self.oracle.captures().total()
        self.promised = 0  # the failed refunds at the provider, less what the shop has paid since
        self.do("submit")

    def close(self):
        self.shop.close()

    def do(self, *actions):
        for action in actions:
            self.step(action)
            self.step("poll")

    def refund_at_provider(self, amount):
        self.do(f"stripe_refund {amount}")
        self.held -= amount

    def fail_at_provider(self, amount):
        self.do(f"stripe_refund {amount}", "settle_refund failed")
        self.promised += amount

    def cancel_cup(self):
        before = self.view.order.cancelled
        self.views.clear()
        self.do("cancel 1")
        self.price -= PRICES["cup"]
        self._pay(clamp(self.held - self.price, self.held))
        self.check(next(view for view in self.views if view.order.cancelled != before))  # 8: no refund is approved yet

    def repay(self):
        amount = self.owed()
        while self.settle():
            pass
        self._pay(amount)

    def settle(self):
        debts = [item for item in self._items() if item.kind == "money_owed"]
        for item in debts[:1]:
            self._execute(c.SettleMoneyOwed, item=item.key, note="paid by transfer")
        self.store.clock.advance(timedelta(seconds=1))  # only their times order a repayment and a failure
        return bool(debts)

    def owed(self):
        return clamp(max(self.held - self.price, self.promised), self.held)  # 7

    def check(self, view=None):
        failed = clamp(self.promised, min(self.held, self.price))  # 9
        expect(view or self.view, balance, overpaid=self.owed() - failed, failed_at_provider=failed)

    def _pay(self, amount):
        self.held -= amount
        self.promised = max(0, self.promised - amount)

    def _on_append(self, request):
        super()._on_append(request)
        self.views.append(self.view)

    def _check_at_rest(self):
        """Skip the scenario's own properties, whose oracle does not know the repayments of this class."""


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("too_much",)])
@pytest.mark.parametrize("_number", range(4))
def test_staff_owe_the_larger_of_the_excess_and_the_failed_refunds(rng, options, _number):
    with closing(Ledger(*options)) as order:
        actions = ["fail", "fail", "fail", "refund", "cancel", "cancel", "repay", "repay"]
        for action in rng.sample(actions, k=len(actions)):
            amount = min(order.held, rng.choice([rng.randint(1, 99), rng.randint(100, TOTAL), 2 * TOTAL]))
            if action == "fail" and amount:
                order.fail_at_provider(amount)
            elif action == "refund" and amount:
                order.refund_at_provider(amount)
            elif action == "cancel":
                order.cancel_cup()
            elif action == "repay":
                order.trace("repay")
                order.repay()
            order.check()


@pytest.mark.parametrize("payment", ["repayment", "automatic refund"])
def test_a_failed_refund_is_owed_in_full_after_an_earlier_payment(payment):
    with closing(Ledger("too_much") if payment == "repayment" else Ledger()) as order:
        if payment == "repayment":
            order.repay()
        else:
            order.fail_at_provider(70)
            order.cancel_cup()
        order.fail_at_provider(300)
        order.check()


@pytest.mark.parametrize("amount", [70, 1000, TOTAL])
def test_only_a_later_automatic_refund_or_a_repayment_pays_a_failed_refund(amount):
    with closing(Ledger()) as order:
        order.cancel_cup()
        order.fail_at_provider(min(amount, order.held))
        order.do("refund 130")
        order.held -= 130
        order.price -= 130
        order.cancel_cup()
        order.check()
        order.repay()
        order.check()


def test_repaying_the_larger_claim_ends_both():
    with closing(Ledger("too_much")) as order:
        order.fail_at_provider(70)
        order.check()
        order.repay()
        expect(order.view, balance, overpaid=0, failed_at_provider=0)  # 8


def without_purposes(view):
    """Return the order as if a release up to 0.4.0 had stored its refunds."""
    refunds = {number: replace(refund, excess=None) for number, refund in view.payment.refunds.items()}
    return replace(view, payment=replace(view.payment, refunds=refunds))


def test_a_refund_without_a_recorded_purpose_returns_an_overpayment_once():
    with closing(Ledger("too_much")) as order:
        order.do("refund 130")
        expect(without_purposes(order.view), balance, overpaid=order.held - TOTAL - 130)  # 11


@pytest.mark.parametrize("goodwill", [130, 900])
def test_a_refund_without_a_recorded_purpose_counts_toward_the_excess(goodwill):
    with closing(Ledger()) as order:
        order.do(f"refund {goodwill}", "cancel 1", "settle_refund failed")
        order._execute(c.WithdrawRefund, number=2)
        view = order.view
    expect(view, balance, overpaid=PRICES["cup"])  # 7
    expect(without_purposes(view), balance, overpaid=max(0, PRICES["cup"] - goodwill))  # 11


def test_a_failed_repetition_of_a_failed_refund_is_owed_once(rng):
    amount = rng.randint(100, 400)
    with closing(Ledger()) as order:
        order.do("ship", f"refund {amount}", "settle_refund failed", f"stripe_refund {amount}", "settle_refund failed")
        expect(order.view, balance, gateway_refunds_payable=amount, owed=amount)  # 8


def test_a_refund_is_owed_again_if_the_refund_that_settled_it_fails():
    with closing(Ledger()) as order:
        order.do("cancel", "settle_refund failed", "stripe_refund", "clerk")
        expect(order.view, balance, owed=0)
        order.do("settle_refund failed")
        expect(order.view, balance, failed_at_provider=TOTAL, owed=TOTAL)  # 10


def test_an_earlier_repayment_does_not_pay_a_refund_that_is_owed_again():
    with closing(Ledger()) as order:
        order.fail_at_provider(300)
        order.repay()
        order.do("refund 130", "settle_refund failed", "stripe_refund 130")
        order.settle()
        order.do("settle_refund failed", "cancel 1")
        expect(order.view, balance, failed_at_provider=130, owed=130)  # 8, 10
        order.settle()
        expect(order.view, balance, owed=0)


def test_an_automatic_refund_does_not_pay_a_refund_that_is_owed_again():
    with closing(Ledger()) as order:
        order.do("refund 130", "settle_refund failed", "stripe_refund 130")
        order.settle()
        order.do("settle_refund failed", "cancel 1")
        expect(order.view, balance, failed_at_provider=130, owed=130)  # 10
