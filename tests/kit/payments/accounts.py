"""A model of one customer's account, in which every way of paying has the same exact price.

A history is text, as in `scenario.py`: `cash gift_card: ship; refuse; reship`. Each action names a method of `Account`,
and does nothing if the model's own state rules it out. The price comes only from the price list and these actions. The
carrier collects what the slip says, and staff repay what the list says, so a wrong amount leaves the account uneven.

Each assertion message starts with the name of the property:

- holds: the shop never owes more than it holds.
- lapsed: what the shop holds beyond the price is listed as owed.
- balance: the customer is asked for exactly the rest of the price.
- slip: each parcel states its cash on delivery, which never exceeds the rest of the price.
- unreported: a parcel that collects cash stays in transit until somebody reports it.
- refused: a refund that the customer's payments cover is accepted, whichever account has the money.
- email: no email announces a refund before money has gone back.
- notice: while an invoice is open, the latest email states its amount.
- movements: for each order and means of payment, the movements report has the money that really moved.
- reversal: a recorded payment can be reversed, unless money was repaid because of it.
- amount: in the end, the customer has paid exactly the price.
"""

from collections import Counter
from contextlib import closing
from dataclasses import dataclass

from msgspec import structs

from orderwright import commands as c
from orderwright.application.back_office.payments.refund_commands import WithdrawRefund
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.errors import CommandRefused
from orderwright.domain.outside import NotifyCustomer
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery
from orderwright.domain.values import by_line
from tests.kit.checker.payment_status import payment_columns
from tests.kit.checker.reference_model import fold
from tests.kit.goods.invariants import SIMULATOR_INVARIANTS
from tests.kit.goods.providers import SimulatedGateway, Stripe
from tests.kit.orders import as_submission, order_document
from tests.kit.payments.oracle import PRICES, SHIPPING
from tests.kit.payments.storage import ORDER
from tests.kit.reports import movements
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import STAFF_SHIP, Shop

GIFT_CARDS = {"gift_card": 1200, "large_gift_card": 4000}
GOODWILL = 130  # far from every price, because a refund near the price of cancelled goods waits for a decision


def run(history, trace=lambda _line: None):
    """Run the history and let the order finish. Raises `AssertionError` if a property does not hold."""
    options, _, actions = history.partition(":")
    account = Account(set(options.split()), trace)
    with closing(account.shop):
        account.step("submit")
        for action in filter(str.strip, actions.split(";")):
            account.step(action)
        account.finish()
    return account


@dataclass
class Parcel:
    """A shipped parcel. Its `state` is in_transit, delivered, lost, returned or resolved."""

    order_id: str
    number: int
    units: Counter[int]
    cash: int
    has_shipping: bool
    state: str = "in_transit"
    claimed: int = 0  # by how much the claim for its loss lowered the price


class Account:
    def __init__(self, options, trace):
        self.options = options
        self.trace = trace
        if "prepaid" in options:
            self.shop = Shop(structs.replace(STRIPE, sender="person"))
            self.gateway = Stripe(self.shop.stripe, has_multicapture=False)
        else:
            self.shop = Shop(STAFF_SHIP)
            self.gateway = SimulatedGateway(self.shop)
        self.skus = {1: "cup", 2: "pot"}
        self.wanted = Counter({1: 3, 2: 1})
        self.unshipped = self.wanted.copy()
        self.parcels = []
        self.replacements = {}  # whether each one replaces the parcel that was charged the shipping, by order ID
        self.granted = 0  # all reductions of the price
        self.undeducted = 0  # the goodwill that no refund of goods has deducted
        self.is_shipping_refunded = False
        self.refunded_lines = set()
        self.receipts = Counter()  # outside the gateway, by order ID and means of payment
        self.has_store_credit = False
        self.repaid = 0
        self.passed_on = 0  # the cash of all parcels that staff have reshipped
        self.unrecorded = 0  # a payment of the invoice that staff have not recorded, and that is not in `received`
        self.has_recorded_payment = False
        self.recorded = []  # the amount of each recorded payment, or 0 once it is reversed, and `repaid` at that time
        self.reversed = 0
        self.excess = 0  # the money owed that recorded payments have caused
        self.kept = 0
        self.granted_before_payment = 0  # the refunds that wait for cash which the carrier still collects

    # --- the customer ---

    def submit(self):
        self.shop.fill(cup=30, lid=30, **({} if "split" in self.options else {"pot": 30}))
        lines = [
            {"sku": self.skus[line], "quantity": quantity, "amount": self._value({line: quantity})}
            for line, quantity in self.wanted.items()
        ]
        document = order_document(ORDER, *lines, shipping=SHIPPING, shipping_policy="ship-partial", settled=[])
        del document["payment"]
        for name in self.options & GIFT_CARDS.keys():
            self.receipts[ORDER, "Gift card"] = GIFT_CARDS[name]
            document["settled"].append({"by": "Gift card", "amount": self.received})
        rest = self.price() - self.received
        if "cash" in self.options:
            document["settled"].append({"by": "Cash on delivery", "amount": rest})
            document["cash_on_delivery"] = rest
        elif self._has_invoice():
            document["settled"].append({"by": "Invoice", "amount": rest, "paid_later": True})
            if "transfer" in self.options:
                document["wait_for_payment"] = True
        elif "paypal" in self.options:
            document["settled"].append({"by": "PayPal", "amount": rest})
            self.receipts[ORDER, "PayPal"] += rest
        else:
            document["payment"] = {"token": self.gateway.token(ORDER, "prepaid", rest)}
        self.shop.intake.accept([as_submission(document)])
        self.shop.work()

    def pay(self, most=None):
        """Pay the rest of the invoice, or a part of it. Staff record the payment."""
        rest = self._still_to_pay()
        if self.unrecorded:
            self._record_payment(self.unrecorded)
        elif self._has_invoice() and rest > 0:
            self._record_payment(min(rest, most or rest))

    def overpay(self, excess):
        """Pay the rest of an invoice and this much more, or pay again for a paid order. Staff confirm the excess."""
        is_cash_open = "cash" in self.options and (self.unshipped or self.parcels != self._parcels("delivered"))
        if self.unrecorded or is_cash_open or not (self._has_invoice() or self.received):
            return
        rest = self._still_to_pay() if self._has_invoice() else 0
        self._record_payment(rest + excess, excess=excess)

    def pay_unnoticed(self):
        """Pay the whole invoice. Staff record that only if the needs-attention list asks them."""
        if "invoice" in self.options and not (self.has_recorded_payment or self.unrecorded):
            self.unrecorded = self._still_to_pay()

    def cancel(self, line=None):
        units = self.unshipped & Counter({line: 1}) if line else self.unshipped.copy()
        if units:
            self._do(c.CancelOrder(ORDER, lines=dict(units) if line else None))
            self.wanted -= units
            self.unshipped -= units

    def add(self, how=""):
        """Add a lid. A customer who pays later pays for it then, unless `how` is `paid_now`."""
        if not self.unshipped or self.repaid:  # after a repayment, added goods need a separate order
            return
        if how == "paid_now" and "cash" in self.options and self.parcels:  # a person would have to work out the cash
            return
        lid = [c.NewLine(sku="lid", quantity=1, amount=PRICES["lid"])]
        at_once = c.EditOrder(ORDER, add=lid, paid_by="Card terminal", notify=True)
        result = self._do(at_once, may_fail=True) if how == "paid_now" else None
        if not (result or self._do(c.EditOrder(ORDER, add=lid, notify=True), may_fail="cash" not in self.options)):
            result = self._do(at_once)
        if result and result.effect.settled:
            self.receipts[ORDER, "unspecified"] += result.effect.settled.amount
        line = len(self.skus) + 1
        self.skus[line] = "lid"
        self.wanted[line] = 1
        self.unshipped[line] = 1

    def remove(self, line):
        if self.unshipped[line] and self.unshipped.total() > 1:
            self._do(c.EditOrder(ORDER, remove={line: 1}, notify=True))
            self.wanted -= Counter({line: 1})
            self.unshipped -= Counter({line: 1})

    # --- the warehouse and the carrier ---

    def stock(self):
        self.shop.fill(pot=30)

    def ship(self):
        for order_id, number in self._pick_list()[:1]:
            view = self.shop.view(order_id)
            units = by_line(view.fulfillments[number].units)
            cash = self._read_slip(view, number)
            self._do(c.ShipParcel(order_id, parcel=number, tracking=f"T{len(self.parcels)}"))
            has_shipping = self.replacements.get(order_id, not self.parcels)
            self.parcels.append(Parcel(order_id, number, units, cash, has_shipping))
            if order_id == ORDER:
                self.unshipped -= units

    def deliver(self):
        for parcel in self._parcels("in_transit")[:1]:
            self._record(parcel, "delivered")

    def wait(self):
        """Let 15 days pass without a report. Only a parcel that collects no cash then counts as delivered."""
        if not self._parcels("in_transit"):
            return
        if "transfer" in self.options and self.unshipped:  # after a reversal, the new deadline would cancel the rest
            self.pay()
        self.shop.advance(days=15)
        for parcel in self._parcels("in_transit"):
            is_delivered = self.shop.view(parcel.order_id).fulfillments[parcel.number].delivered
            assert is_delivered == (not parcel.cash), f"unreported: delivered is {is_delivered} for {parcel}"
            if is_delivered:
                parcel.state = "delivered"

    def refuse(self):
        for parcel in self._parcels("in_transit")[-1:]:
            self._record(parcel, "returned")

    def lose(self, which="first"):
        for parcel in _select(self._parcels("in_transit"), which):
            self._record(parcel, "lost")

    def find(self):
        for parcel in self._parcels("lost")[:1]:
            self._record(parcel, "delivered")

    def find_refunded(self, which="first"):
        """Deliver a refunded parcel, which collects its cash. The customer pays its whole price unless staff are told."""
        refunded = [parcel for parcel in self._parcels("resolved") if parcel.claimed]
        for parcel in _select(refunded, which):
            self._record(parcel, "delivered")
            key = f"found-{parcel.number}"
            if key in self.shop.items(parcel.order_id):
                self._do(c.DismissItem(parcel.order_id, item=key, note="loss accepted"))
                self.granted -= parcel.cash
            else:
                self.granted -= parcel.claimed
            parcel.units.clear()  # no unit is compensated twice

    # --- staff ---

    def goodwill(self, how=""):
        """Refund an amount. With `store_credit`, staff repay it outside the gateway."""
        if self.undeducted:
            return
        command = c.RefundOrder(ORDER, amount=GOODWILL, **_terms(how))
        before = self.gateway.refunded(ORDER)
        if self._grant(command, GOODWILL):
            self.undeducted = GOODWILL
        assert not how or self.gateway.refunded(ORDER) == before, "amount: the gateway has refunded store credit"

    def refund_shipping(self):
        if self.wanted and not self.is_shipping_refunded:
            command = c.RefundOrder(ORDER, shipping=True, **self._answer("ignore"))
            self.is_shipping_refunded = self._grant(command, SHIPPING)

    def refund_unit(self, answer, how=""):
        """Refund a delivered unit that the customer keeps."""
        for parcel, line in self._delivered_units(ORDER)[:1]:
            command = c.RefundOrder(ORDER, lines={line: 1}, reason="damaged", **self._answer(answer), **_terms(how))
            if self._grant(command, self._value({line: 1}), answer):
                parcel.units -= Counter({line: 1})
                self.refunded_lines.add(line)

    def refund_by_mistake(self, what):
        """Approve a refund and withdraw it before anybody pays it. The price stays the same."""
        units = self._delivered_units(ORDER)
        if not (units and self._can_refund(self._value({units[0][1]: 1}))):
            return
        fields = {"amount": GOODWILL} if what == "amount" else {"lines": {units[0][1]: 1}, **self._answer("ignore")}
        with self.shop.delaying(ORDER):
            number = self._do(c.RefundOrder(ORDER, **fields)).effect.refund_number
            assert number, "refused: the refund has no number to withdraw it by"
            self._do(WithdrawRefund(ORDER, number=number))

    def take_back(self, answer, how=""):
        """Refund a unit that the customer returns, or close the return if the payments do not cover its price."""
        for parcel, line in self._delivered_units(ORDER, *self.replacements)[-1:]:
            answer = "ignore" if line in self.refunded_lines else answer
            number = self._do(c.CreateReturn(parcel.order_id, lines={line: 1})).effect.return_number
            self._do(c.ReceiveReturn(parcel.order_id, number=number, restock=True))
            parcel.units -= Counter({line: 1})
            terms = {"resolution": "refund", "earlier_refunds": answer, **_terms(how)}
            command = c.SettleReturn(parcel.order_id, number=number, **terms)
            if not self._grant(command, self._value({line: 1}), answer, lowers_debt=True):
                self._do(c.SettleReturn(parcel.order_id, number=number, resolution="none"))

    def replace_unit(self):
        """Replace a delivered unit, for which the carrier must not collect again."""
        for parcel, line in self._delivered_units(ORDER, *self.replacements)[:1]:
            if line not in self.refunded_lines:
                self._replace(parcel, problem="damaged", lines={line: 1})
                parcel.units -= Counter({line: 1})

    def reship(self):
        for parcel in self._parcels("lost", "returned")[:1]:
            order_id = self._replace(parcel, restock=parcel.state == "returned")
            self.replacements[order_id] = parcel.has_shipping
            self.passed_on += parcel.cash
            parcel.state = "resolved"

    def refund_parcel(self, which="first"):
        """Refund a parcel that did not arrive, with its shipping and less any goodwill."""
        for parcel in _select(self._parcels("lost", "returned"), which):
            shipping = parcel.has_shipping and not self.is_shipping_refunded
            value = self._value(parcel.units) + SHIPPING * shipping
            can_deduct = 0 < self.undeducted <= value - parcel.cash  # only what was paid in advance goes back
            answer = "deduct" if can_deduct and not self.refunded_lines & parcel.units.keys() else "ignore"
            terms = {"shipping": shipping, "restock": parcel.state == "returned", "earlier_refunds": answer}
            command = c.ResolveParcel(parcel.order_id, parcel=parcel.number, resolution="refund", **terms)
            if self._grant(command, value, answer, lowers_debt=True):
                self.is_shipping_refunded |= shipping
                parcel.claimed = value if parcel.state == "lost" else 0
                parcel.state = "resolved"

    def reverse(self, which="first"):
        """Find that a recorded payment belongs to another order."""
        numbers = [number for number, (amount, _) in enumerate(self.recorded, start=1) if amount]
        for number in _select(numbers, which):
            amount, repaid = self.recorded[number - 1]
            kept = min(self.kept, max(0, amount - self.excess))
            was_repaid = self.repaid > repaid and amount - kept > self._listed()
            result = self._do(c.ReversePayment(ORDER, number=number), may_fail=was_repaid)
            assert not (result and was_repaid), f"reversal: {self.repaid - repaid} was repaid from payment {number}"
            if result:
                later = [(each, min(since, repaid)) for each, since in self.recorded[number:]]
                self.recorded[number - 1 :] = [(0, repaid), *later]  # these now cover its repayments
                self.receipts[ORDER, self._recorded_means()] -= amount
                self.reversed += amount
                self.excess = max(0, self.excess - amount)
                self.kept -= kept

    def keep(self):
        if self.excess:
            self._do(c.KeepExcess(ORDER, amount=self.excess))
            self.kept += self.excess
            self.excess = 0

    def repay(self):
        for item in self._debts()[:1]:
            self._do(c.SettleMoneyOwed(ORDER, item=item.key, note="paid by transfer"))
            self.repaid += item.amount.amount
            self.repay()

    # --- the expected amounts ---

    def price(self):
        """Return the price of all that is not cancelled, less what staff have granted."""
        return max(0, self._value(self.wanted) + SHIPPING * bool(self.wanted) - self.granted)

    @property
    def received(self):
        return self.receipts.total()

    def held(self):
        captured = sum(amount for _, amount in self.gateway.captures(ORDER))
        return captured - self.gateway.refunded(ORDER) + self.received - self.repaid - self.kept

    def _value(self, units):
        return sum(PRICES[self.skus[line]] * quantity for line, quantity in units.items())

    def _shipped_price(self):
        return self._value(self.wanted - self.unshipped) + SHIPPING * bool(self.parcels) - self.granted

    def _still_to_pay(self):
        return self.price() - self.held() + self._listed()

    def _can_refund(self, amount):
        """Return whether the shipped goods are paid for, and cost at least this amount."""
        return amount <= self._shipped_price() <= self.held() - self._listed()

    # --- execution ---

    def step(self, action):
        self.trace(action.strip())
        head = self.shop.store.head()
        name, *arguments = (int(word) if word.isdecimal() else word for word in action.split())
        getattr(self, name)(*arguments)
        if self.shop.store.head() != head:
            self.excess = min(self.excess, self._listed())
            self._answer_about_the_invoice()
            self._check()
            self._check_movements()

    def finish(self):
        """Deliver all that the customer still awaits, and let both sides pay what they owe."""
        self.step("stock")
        self.step("pay")
        self.step("pay")  # the first step may only have recorded an earlier payment
        while self._pick_list() or self._parcels("in_transit", "lost", "returned"):
            for action in ("reship", "ship", "deliver"):
                self.step(action)
        self.step("repay")
        assert not self.unshipped, f"stuck: {dict(self.unshipped)} never shipped"
        assert self.held() == self.price(), f"amount: the customer has paid {self.held()}, not {self.price()}"
        items = [key for order_id in (ORDER, *self.replacements) for key in self.shop.items(order_id)]
        items = [key for key in items if not key.startswith("check-")]  # the goods model checks the parcels' contents
        assert not items, f"advice: the account is even, but {items} are listed"
        skipped = SIMULATOR_INVARIANTS if "prepaid" in self.options else ()
        findings = [text for text in self.shop.violations() if not text.startswith(skipped)]
        assert not findings, f"checker: {findings}"
        self._check_summary()

    def _check_summary(self):
        row = fold_order(sorted(self.shop.store.read_orders([ORDER]), key=lambda recorded: recorded.position))
        assert row.paid - row.returned == self.held() + self.kept, (
            f"balance: {row.paid} paid and {row.returned} returned"
        )
        events = [event for event in self.shop.evidence().orders[ORDER] if event.category != "stock"]
        expected = payment_columns(fold(ORDER, events), events)
        actual = {name: getattr(row, name) for name in expected}
        assert actual == expected, f"checker: the summary has {actual}, not {expected}"

    def _check(self):
        held = self.held()
        listed = self._listed()
        state = f"{held} held and {listed} listed as owed, at a price of {self.price()}"
        self.trace(f"    {state}; items: {self.shop.items()}")
        assert not self.shop.dead_letters(), f"dead letter: {self.shop.dead_letters()}"
        assert listed <= held, f"holds: {state}"
        assert held + self.unrecorded - listed <= self.price(), f"lapsed: {state}"
        is_announced = any(template == "refunded" for template, _ in self.shop.emails())
        assert not is_announced or self.repaid or self.gateway.refunded(ORDER), f"email: {state}"
        self._check_latest_email()
        recorded = balance(self.shop.view(ORDER))
        assert recorded.owed == listed, f"balance: {recorded.owed} owed, with {state}"
        received = recorded.paid - recorded.returned - self.kept
        assert received == held, f"balance: {recorded.paid} paid, with {state}"
        assert recorded.awaited <= recorded.due, f"balance: {recorded.awaited} awaited, but {recorded.due} due"
        # Nobody knows yet whether the cash of a parcel that did not arrive will be collected.
        if not any(parcel.cash for parcel in self._parcels("lost", "returned")):
            asked = sum(balance(self.shop.view(order_id)).due for order_id in (ORDER, *self.replacements))
            excess = asked - self._still_to_pay()
            assert 0 <= excess <= self.granted_before_payment, f"balance: {asked} due, with {state}"

    def _check_latest_email(self):
        emails = [request for request, _ in self.shop.world.requests(NotifyCustomer) if request.order_id == ORDER]
        rest = self._still_to_pay()
        if emails and self._has_invoice() and rest > 0:
            stated = emails[-1].details.still_to_pay
            assert stated == self.shop.view(ORDER).money(rest), f"notice: the email states {stated}, not {rest}"

    def _check_movements(self):
        received, returned = Counter(), Counter()
        reversals = 0
        for order_id, means, came, went in movements(self.shop.store, "order_id payment_method received returned"):
            reversals -= min(came, went)
            received[order_id, means] += came
            returned[order_id, means] += went
        assert reversals == self.reversed, f"movements: {reversals} is reversed, not {self.reversed}"
        state = f"movements: {dict(received)} received and {dict(returned)} returned"
        money = balance(self.shop.view(ORDER))
        captured = sum(amount for _, amount in self.gateway.captures(ORDER))
        assert received.pop((ORDER, "gateway"), 0) == captured == money.received, state
        assert returned.pop((ORDER, "gateway"), 0) == self.gateway.refunded(ORDER) == money.refunded, state
        assert received == self.receipts, f"{state}, but {dict(self.receipts)} arrived"
        assert returned.total() == self.repaid == money.repaid, state

        # The balance has the cash of reshipped parcels on the original order.
        by_means = Counter()
        for (_, means), amount in received.items():
            by_means[means] += amount
        in_balance = Counter()
        for part in money.elsewhere:
            means = "unspecified" if part.by in {"another method", "elsewhere"} else part.by
            in_balance[means] += 0 if part.paid_later else part.amount
        assert by_means == in_balance, f"{state}, but the balance has {dict(in_balance)}"
        for (_, means), amount in returned.items():
            has_several_means = self.has_store_credit or len(+self.receipts) > 1 or self.passed_on
            is_in_doubt = means == "unspecified" and (has_several_means or self.reversed)
            assert is_in_doubt or amount <= by_means[means], state

    def _answer_about_the_invoice(self):
        if 0 < balance(self.shop.view(ORDER)).awaited < self.unrecorded:  # staff compare Unpaid with the bank statement
            self._record_payment(self.unrecorded)
        for key in self.shop.items():
            if key.startswith("invoice-") and self.unrecorded:
                self._record_payment(self.unrecorded)
            elif key.startswith("invoice-"):
                self._do(c.DismissItem(ORDER, item=key, note="not paid"))

    def _recorded_means(self):
        other_means = "Cash on delivery" if "cash" in self.options else "unspecified"
        return "Invoice" if self._has_invoice() else other_means

    def _record_payment(self, amount, **fields):
        self.excess += max(0, amount - self._still_to_pay()) if self._has_invoice() else amount
        self._do(c.CollectPayment(ORDER, how="elsewhere", amount=amount, **fields))
        self.receipts[ORDER, self._recorded_means()] += amount
        self.recorded.append((amount, self.repaid))
        self.unrecorded = 0
        self.has_recorded_payment = True

    def _do(self, command, *, may_fail=False):
        try:
            return self.shop.do(command)
        except CommandRefused as error:
            self.trace(f"    refused: {error}")
            if not may_fail:
                raise AssertionError(f"refused: {type(command).__name__}: {error}") from error
            return None

    def _grant(self, command, value, answer="ignore", *, lowers_debt=False):
        """Lower the price, and return whether the product accepts that. With `lowers_debt`, it needs no payment."""
        deducted = self.undeducted if answer == "deduct" else 0
        amount = value - deducted
        must_succeed = amount <= self._shipped_price() if lowers_debt else self._can_refund(amount)
        if not self._do(command, may_fail=not must_succeed):
            return False
        if "cash" in self.options and not (lowers_debt or must_succeed):
            self.granted_before_payment += amount
        self.has_store_credit |= bool(getattr(command, "outside_gateway", False))
        self.granted += amount
        self.undeducted -= deducted
        return True

    def _answer(self, answer):
        return {"earlier_refunds": answer} if self.undeducted else {}

    def _replace(self, parcel, **fields):
        fields |= {"resolution": "replace", "earlier_refunds": "ignore"}
        order_id = self._do(c.ResolveParcel(parcel.order_id, parcel=parcel.number, **fields)).effect.replacement_id
        self.replacements[order_id] = False
        return order_id

    def _record(self, parcel, outcome):
        is_correction = parcel.state != "in_transit"
        self._do(c.RecordDelivery(parcel.order_id, parcel=parcel.number, outcome=outcome, correct=is_correction))
        parcel.state = outcome
        if outcome == "delivered":
            self.receipts[parcel.order_id, "Cash on delivery"] += parcel.cash

    def _read_slip(self, view, number):
        payment = payment_on_delivery(view, number)
        if payment is None or "cash" not in self.options:
            assert not (payment and payment.amount), (
                f"slip: {payment.instruction}, but the order has no cash on delivery"
            )
            return 0
        self.trace(f"    {payment.instruction}")
        assert payment.amount, f"slip: {payment.instruction}"
        rest = self._still_to_pay() - sum(parcel.cash for parcel in self._parcels("in_transit"))
        rest += self.granted_before_payment
        assert payment.amount.amount <= rest, f"slip: {payment.instruction}, but only {rest} is still to pay"
        return payment.amount.amount

    def _has_invoice(self):
        return bool(self.options & {"invoice", "transfer"})

    def _debts(self):
        items = order_items(self.shop.view(ORDER))
        return [item for item in items if item.kind is Kind.MONEY_OWED]

    def _listed(self):
        return sum(item.amount.amount for item in self._debts())

    def _parcels(self, *states):
        return [parcel for parcel in self.parcels if parcel.state in states]

    def _delivered_units(self, *order_ids):
        parcels = [parcel for parcel in self._parcels("delivered") if parcel.order_id in order_ids]
        return [(parcel, line) for parcel in parcels for line in parcel.units]

    def _pick_list(self):
        return [
            (order_id, number)
            for order_id in (ORDER, *self.replacements)
            for number, parcel in self.shop.view(order_id).fulfillments.items()
            if parcel.picking
        ]


def _select(parcels, which):
    return parcels[:1] if which == "first" else parcels[-1:]


def _terms(how):
    return {"outside_gateway": True} if how == "store_credit" else {}
