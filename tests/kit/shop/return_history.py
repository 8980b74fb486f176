"""Random histories of the returns and refunds of a connected shop, and the model that judges them.

Each order follows a few everyday scripts, whose steps are mixed with those of other orders. Meanwhile requests fail,
the payment provider gives every recorded answer, the connector crashes and the database is restored. The model knows
what staff have promised and what is on the shelf. It reads what was paid from the provider's own ledger.
"""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused, Transient
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process.core.attention_item import ActionName, Condition, Kind
from tests.kit.clerk import Facts
from tests.kit.servers.fake_shop import NotPossible
from tests.kit.servers.woocommerce import GATEWAY_OUTCOMES, FakeWooCommerce

PRICES = {"CUP": 995, "TEA": 499, "JUG": 1250}
SHIPPING = 490
OPENING_STOCK = 60
MAX_OPEN_SCRIPTS = 3


class Crash(BaseException):
    """The connector's process ends."""


@dataclass
class Order:
    """One of the shop's orders. `promised` is what staff have decided to pay back, in cents."""

    id: str
    units: dict
    promised: int = 0
    transferred: int = 0  # repaid outside the shop and its payment provider


class ReturnHistory(Facts):
    """`shop` is a `ConnectedMemoryShop`. `done` counts the scripts and faults that have occurred."""

    def __init__(self, shop, rng):
        self.shop, self.fake, self.rng = shop, shop.fake, rng
        self.is_woocommerce = isinstance(self.fake, FakeWooCommerce)
        self.orders, self.scripts, self.trace = [], [], []
        self.done = Counter()
        self.shelf = Counter(dict.fromkeys(PRICES, OPENING_STOCK))
        self.clerk = shop.clerk(self, log=self.trace.append)
        self.backup = None  # it is dropped after any action that staff could not repeat from their records
        self.approvals = []  # the refunds that staff have approved since the backup, as functions that repeat them
        self.habits = []  # the refunds that staff have approved here, and may also enter in the shop
        self.fake.add_product("JUG", price=PRICES["JUG"], stock=OPENING_STOCK)
        for sku in PRICES:
            shop.pipeline.receive_stock(sku, OPENING_STOCK - self.on_hand(sku))
        if self.is_woocommerce:
            self.fake.gateway = self.choose_gateway_outcome
        shop.advance(2)
        shop.sync()

    def run(self, steps):
        weights = {self.step: 12, self.sync: 7, self.back_up: 1, self.restore: 3, self.wait: 1, self.review: 1}
        for _ in range(steps):
            [action] = self.rng.choices(list(weights), list(weights.values()))
            self.trace.append((action.__name__, action()))
            self.check_refunds()
        while self.scripts:
            self.trace.append(("step", self.step(may_start=False)))
        self.review()
        self.review()
        self.check_end()

    # What customers and staff do

    def step(self, *, may_start=True):
        if may_start and (not self.scripts or (len(self.scripts) < MAX_OPEN_SCRIPTS and self.rng.random() < 0.3)):
            self.scripts.append(self.script())
        script = self.rng.choice(self.scripts)
        description = next(script, None)
        if description is None:
            self.scripts.remove(script)
        self.shop.advance(1)
        if self.approvals and self.rng.random() < 0.5:  # an approval wakes the connector
            self.trace.extend([description, ("sync", self.sync())])
        return description

    def script(self):
        """Place an order, and give each of its lines a fate."""
        rng = self.rng
        is_refused = self.is_woocommerce and rng.random() < 0.15
        units = {sku: rng.randint(1, 2) for sku in rng.sample(sorted(PRICES), rng.randint(1, 2))}
        self.backup = None
        order = Order(self.shop.order(units, **{"method": "cod"} if is_refused else {}), units)
        self.orders.append(order)
        if not is_refused and rng.random() < 0.2:
            yield order.id, "ordered", units
            order.promised = SHIPPING + sum(PRICES[sku] * count for sku, count in units.items())
            self.approve(lambda: self.cancel(order))
            yield order.id, "cancelled"
            return
        self.shop.ship(order.id)
        self.shop.settle()
        self.shelf.subtract(units)
        yield order.id, "shipped", units
        if is_refused:
            yield from self.refuse_parcel(order)
            return
        for sku, quantity in units.items():
            fates = [self.refund_here] * 3 + [self.refund_in_shop] * 2 + [self.receive_and_refund_in_shop]
            fate = rng.choice([*fates, self.exchange] if quantity == 1 else fates)
            self.done[fate.__name__] += 1
            for description in fate(order, sku):
                yield order.id, fate.__name__, sku, description

    def refund_here(self, order, sku):
        number = self.announce(order, sku)
        yield "announced"
        fee = self.rng.choice([0, 0, 0, 100])
        self.shelf[sku] += 1
        order.promised += PRICES[sku] - fee
        self.approve(lambda: self.receive_with_refund(order, number, fee))
        if not fee and self.rng.random() < 0.4:
            self.habits.append((order, sku, self.paid_back(order), self.requests(order)))
        yield f"received, with a fee of {fee}"
        self.review()  # so that the next refund in the shop is certainly for another line

    def refund_in_shop(self, order, sku):
        if self.rng.random() < 0.5:
            self.announce(order, sku)
            yield "announced"
        self.refund(order, sku, restock=True)
        self.shelf[sku] += 1
        yield "refunded and restocked"
        self.review()

    def receive_and_refund_in_shop(self, order, sku):
        number = self.announce(order, sku)
        is_received = False
        for step in self.rng.sample(["receive", "refund"], 2):
            yield f"next: {step}"
            if step == "refund":
                self.refund(order, sku, restock=is_received and self.rng.random() < 0.5)
            else:
                self.execute(c.ReceiveReturn, order, number=number, restock=True)
                self.shelf[sku] += 1
                is_received = True
        yield "received and refunded"
        self.review()

    def exchange(self, order, sku):
        other = self.rng.choice(sorted(PRICES))
        line = self.line(order, sku)
        number = self.announce(order, sku)
        result = self.execute(
            c.ReceiveReturn,
            order,
            number=number,
            restock=True,
            resolution="replace",
            skus={line: other},
            earlier_refunds="ignore",
        )
        replacement = result.effect.replacement_id
        self.shop.work()
        self.shop.pipeline.client.execute(c.ShipParcel(replacement, parcel=1))
        self.shop.work()
        if self.rng.random() < 0.5:
            self.shop.pipeline.client.execute(c.CreateReturn(replacement))
        self.shelf[sku] += 1
        self.shelf[other] -= 1
        yield f"exchanged for {other}"
        self.refund(order, sku, restock=True)
        self.shelf[other] += 1
        yield "replacement refunded and restocked"
        self.review()

    def refuse_parcel(self, order):
        self.done["refuse_parcel"] += 1
        self.shelf.update(order.units)
        self.execute(c.RecordDelivery, order, parcel=1, outcome="returned", correct=True)
        yield order.id, "refused"
        self.fake.cancel(order.id)
        yield order.id, "cancelled in the shop"

    def announce(self, order, sku):
        return self.execute(c.CreateReturn, order, lines={self.line(order, sku): 1}).effect.return_number

    def refund(self, order, sku, *, restock):
        order.promised += PRICES[sku]
        self.fake.refund(order.id, {sku: 1}, restock=restock)

    def execute(self, kind, order, **arguments):
        self.backup = None
        return self.shop.execute(kind, order.id, **arguments)

    def approve(self, action):
        action()
        self.approvals.append(action)

    def cancel(self, order):
        if self.shop.unshipped(order.id):
            self.shop.execute(c.CancelOrder, order.id)
            self.shop.work()

    def receive_with_refund(self, order, number, fee):
        """After a restore, the shop may show the refund. Staff then deduct it, as the manual says."""
        if self.shop.view(order.id).returns.by_number[number].settlement:
            return
        terms = {"number": number, "restock": True, "resolution": "refund", "fee": fee}
        try:
            self.shop.execute(c.ReceiveReturn, order.id, **terms)
        except CommandRefused as refusal:
            if refusal.code != "earlier_refund":
                raise
            self.shop.execute(c.ReceiveReturn, order.id, **terms, earlier_refunds="deduct")

    def refund_by_habit(self):
        """Enter an approved refund in the shop too, unless it was paid or its request is already on its way."""
        order, sku, paid_back, requests = self.habits.pop()
        is_in_transit = any("/refunds" in request.target for request in self.fake._delayed)
        if (paid_back, requests) == (self.paid_back(order), self.requests(order)) and not is_in_transit:
            self.fake.refund(order.id, {sku: 1}, restock=False)
            self.trace.append(f"staff also refund {sku} of {order.id} in the shop")
            self.done["refund_by_habit"] += 1

    # The connector and its faults

    def choose_gateway_outcome(self):
        outcome = self.rng.choice(["pays", "pays", *GATEWAY_OUTCOMES])
        self.trace.append(f"gateway: {outcome}")
        self.done[outcome] += 1
        return outcome

    def sync(self):
        """Make a pass in which any request can fail, follow a backup or a refund by staff, or be the last."""
        rng = self.rng
        rate = rng.choice([0, 0, 0.1, 0.2])
        crashes = []
        requests = sum(len(self.requests(order)) for order in self.orders)
        if rng.random() < 0.5:
            self.back_up()

        def disturb(request):
            is_refund = request.method == "POST" and "/refunds" in request.target
            if self.habits and not is_refund and rng.random() < 0.2:
                self.refund_by_habit()
            if rng.random() < 0.05:
                self.back_up()
            if rng.random() >= (0.3 if is_refund else rate):
                return ""
            crashes.extend([Crash()] if rng.random() < 0.4 else [])
            return rng.choice(["refuse", "drop_request", "drop_reply", "drop_reply", "delay"])

        calls = self.shop.connector.calls
        call = calls.call

        def call_and_crash(request):
            try:
                return call(request)
            finally:
                if crashes:
                    self.done["crash"] += 1
                    raise crashes[0]

        self.fake.fault, calls.call = disturb, call_and_crash
        entries = []
        with suppress(Transient, Crash):
            entries += self.shop.passing(stock=False)
        self.fake.fault, calls.call = lambda _request: "", call
        if requests < sum(len(self.requests(order)) for order in self.orders) and rng.random() < 0.5:
            self.trace.append(("restore after a refund", self.restore()))
        return rate, crashes, [tuple(entry) for entry in entries]

    def back_up(self):
        self.backup = self.shop.back_up()
        self.approvals = []

    def restore(self):
        """Restore the backup, let the connector catch up, and repeat the lost approvals."""
        if self.backup is None:
            return None
        is_detected = self.rng.random() < 0.3
        self.shop.restore(self.backup, is_detected=is_detected)
        self.done["restore"] += 1
        self.fake.finish_delayed()  # a restore takes longer than any request
        self.shop.settle()
        for action in self.approvals:
            action()
        return is_detected, len(self.approvals)

    def wait(self):
        self.fake.finish_delayed()
        self.shop.advance(self.rng.choice([3, 60, 400]))

    # The clerk

    def review(self):
        """Let the connector finish, and follow the list. Returns whose script is still running are left alone."""
        self.backup = None
        for _ in range(2):
            self.shop.settle()
            self.fake.finish_delayed()
            self.shop.advance(400)
        self.shop.settle()
        self.habits.clear()
        for order in self.orders:
            for _ in range(6):
                if not self.follow_one_item(order):
                    break
                self.shop.settle()

    def follow_one_item(self, order):
        view = self.shop.view(order.id)
        for order_id in (view.order_id, *view.returns.replacement_ids()):
            for item in self.clerk.items(order_id).values():
                names = {action.name for action in item.actions}
                self.trace.append(f"item: {order_id} {item.problem}. {item.action}")
                if item.kind is Kind.MONEY_OWED:
                    self.repay(order, item)
                    return True
                awaits_refund = ActionName.REFUND_RETURN in names and self.paid_back(order) >= order.promised
                if not (awaits_refund and self.scripts) and item.actions[0].name is not ActionName.OPEN_IN_SHOP:
                    self.done["items"] += 1
                    return self.clerk.follow(order_id, item)
        return False

    def repay(self, order, item):
        """Pay the listed amount. Look at the payment provider only if the item does not vouch for that amount."""
        assert item.actions[0].name is ActionName.SETTLE, f"the connector never finishes: {item}"
        amount = item.amount.amount
        if item.actions[0].amount is None and self.is_woocommerce:
            self.fake.delete_unpaid_refunds(order.id)
            recorded = sum(round(float(refund["amount"]) * 100) for refund in self.fake.refunds[int(order.id)])
            if unrecorded := sum(self.fake.ledger[int(order.id)]) - recorded:
                self.fake.refund(order.id, amount=unrecorded, manually=True)
                return
        if self.rng.random() < 0.7:
            try:
                self.fake.refund(order.id, amount=amount)
            except NotPossible as error:
                raise AssertionError(f"the advice would have {order.id} refunded twice") from error
        else:
            order.transferred += amount
            self.shop.execute(c.SettleMoneyOwed, order.id, item=item.key, note="by transfer")

    def is_true(self, action):
        return action.when is Condition.GOODS_ARE_BACK

    # Observations and invariants

    def line(self, order, sku):
        return next(line.number for line in self.shop.view(order.id).placed.lines if decode_id(line.sku) == sku)

    def on_hand(self, sku):
        return self.shop.memory.stock(encode_id(sku)).on_hand

    def requests(self, order):
        bodies = self.fake.refund_requests if self.is_woocommerce else []
        return [body["reason"] for body in bodies if body["reason"].startswith(f"Orderwright {order.id}-")]

    def paid_back(self, order):
        if self.is_woocommerce:
            return sum(self.fake.ledger[int(order.id)]) + order.transferred
        return self.fake.orders[order.id].received - self.fake.orders[order.id].refundable + order.transferred

    def check_refunds(self):
        for order in self.orders:
            assert self.paid_back(order) <= order.promised, f"{order.id} was refunded twice"
            assert len(set(self.requests(order))) == len(self.requests(order)), f"a request of {order.id} was repeated"

    def check_end(self):
        self.check_refunds()
        for order in self.orders:
            view = self.shop.view(order.id)
            assert self.paid_back(order) == order.promised, f"{order.id} has not got its refund"
            for order_id in (view.order_id, *view.returns.replacement_ids()):
                returns = self.shop.runtime.handler().load_order(order_id).view.returns.by_number
                assert not any(item.is_open() for item in returns.values()), f"a return of {order_id} stays open"
                assert not self.clerk.items(order_id), f"{order_id} stays listed"
        assert {sku: self.on_hand(sku) for sku in PRICES} == dict(self.shelf), "the stock differs from the shelf"
