"""Random histories of a connected shop, and the model that judges them.

Customers, the shop's staff and the warehouse act at random, while requests fail, passes crash and webhooks get lost. A
clerk follows the needs-attention list. The model knows the prices and what everybody did, and reads the rest from the
fake shop. It asks Orderwright only what has shipped, what will ship, and what is listed.
"""

from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import islice

from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused, Transient
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.attention_item import ActionName, Condition, Kind
from orderwright.domain.process.shops.changes import open_conflicts
from orderwright.domain.values import by_line
from orderwright.entrypoints.bootstrap import shops
from tests.kit.clerk import Facts
from tests.kit.servers.fake_shop import NotPossible
from tests.kit.servers.woocommerce import GATEWAY_OUTCOMES, FakeWooCommerce

PRICES = {"CUP": 995, "TEA": 499, "JUG": 1250, "SHIRT-M": 2000, "SHIRT-L": 2000, "SHIRT-XL": 2300, "EBOOK": 700}
STOCKED = [sku for sku in PRICES if sku != "EBOOK"]
SIZES = ("SHIRT-M", "SHIRT-L", "SHIRT-XL")
SHIPPING = 490
ROUNDING = 8
SMALL_REFUND = 150
SAFETY_STOCK = 1


@dataclass
class Order:
    """What people have done with one of the shop's orders. Amounts are in cents."""

    id: str
    is_paid_later: bool = False  # cash on delivery, or only authorized
    paid: int = 0
    repaid: int = 0  # outside the shop
    waived: int = 0
    goodwill: int = 0  # the small refunds that name no goods
    most_wanted: Counter = field(default_factory=Counter)
    returned: Counter = field(default_factory=Counter)  # refunded after the shop knew that they had shipped
    back: Counter = field(default_factory=Counter)  # returned, restocked in the shop, and not yet received
    taken: Counter = field(default_factory=Counter)  # left when the shop completed the unchanged order
    tags: set = field(default_factory=set)  # the names of the actions that leave lasting doubts
    is_told: bool = False  # the clerk has decided on a difference between the two sides
    note: str = ""
    sizes: dict = field(default_factory=dict)  # the sizes that staff wrote on lines, by the shop's line ID
    has_unread_restock: bool = False
    may_have_left: bool = False  # staff have confirmed that, or the shop has a tracking number
    handled: set = field(default_factory=set)  # the parcels that staff have packed or reported, as (order ID, number)
    removed_here: Counter = field(default_factory=Counter)

    def has_only_left(self):
        """Return whether the shop completed the order, and nobody changed it before or after that."""
        return bool(self.taken) and self.tags == {"ship"}


class History(Facts):
    def __init__(self, shop, rng, *, staff_ship=True):
        self.staff_ship = staff_ship
        self.shop, self.fake, self.rng = shop, shop.fake, rng
        self.is_woocommerce = isinstance(self.fake, FakeWooCommerce)
        self.orders, self.counter_sales, self.trace = [], [], []
        self.done = Counter()
        self.follows_stock = shop.options.get("follow_stock", False)
        self.shelf = Counter({"CUP": 20, "TEA": 20, "JUG": 2, "SHIRT-M": 9, "SHIRT-L": 9, "SHIRT-XL": 9})
        self.webhooks = dict(shops.webhook_sources(shop.runtime))["main"]
        self.clerk = shop.clerk(self, log=self.trace.append)
        self.current = None  # the order on which the clerk works
        # The shop has more than the warehouse, so parcels split. With `follow_stock`, that would need a count.
        self.fake.add_product("JUG", price=PRICES["JUG"], stock=2 if self.follows_stock else 4)
        self.fake.add_product("EBOOK", price=PRICES["EBOOK"], stock=None, virtual=True)
        for sku in SIZES:
            self.fake.add_variant(sku, price=PRICES[sku], stock=9)
        for sku in ("JUG", *SIZES):
            shop.pipeline.receive_stock(sku, self.shelf[sku])
        if self.is_woocommerce:
            self.fake.gateway = lambda: rng.choice(["pays", "pays", *GATEWAY_OUTCOMES])
        shop.advance(2)
        for _ in range(3 * self.follows_stock):  # the connector confirms the quantities of the new products
            shop.sync()
            shop.advance(400)

    def run(self, steps):
        weights = {self.order: 4, self.change_in_shop: 14, self.sync: 6, self.shop.work: 4, self.ship: 5}
        weights |= {self.receive: 1, self.change_here: 2, self.wait: 2, self.deliver_webhooks: 1}
        weights |= {self.use_counter: 1, self.review: 2, self.pack: 2, self.complete_by_mistake: 1}
        for _ in range(steps):
            [action] = self.rng.choices(list(weights), list(weights.values())) if self.orders else [self.order]
            with suppress(NotPossible, CommandRefused):
                self.trace.append((action.__name__, action()))
                self.done[action.__name__] += 1
            self.observe()
        self.finish()

    def observe(self):
        for order in self.orders:
            self.check_departures(order)
            order.most_wanted |= Counter(self.fake.wanted(order.id))
            if not self.is_woocommerce:
                found = self.fake.orders[order.id]
                order.paid = found.received
                to_ship = Counter({sku: found.unshipped[line] for sku, line in found.lines.items()})
                order.most_wanted |= order.taken + to_ship  # staff can add a unit again after its return
            elif not order.paid and (found := self.fake.orders[int(order.id)])["date_paid"]:
                order.paid = _cents(found["total"])

    # Customers, and staff in the shop

    def order(self):
        skus = self.rng.sample(["CUP", "TEA", "JUG", "SHIRT-M"], self.rng.randint(1, 2))
        units = {sku: self.rng.randint(1, 3) for sku in skus}
        if self.rng.random() < 0.15:
            units["EBOOK"] = 1
        [payment] = self.rng.choices(["paid", "transfer", "later"], [7, 1, 2])
        if payment != "later":
            key = self.fake.checkout(units, paid=payment == "paid")
        elif self.is_woocommerce:
            key = self.fake.checkout(units, method="cod")
        else:
            key = self.fake.checkout_authorized(units)
        self.orders.append(Order(key, is_paid_later=payment == "later"))
        if payment == "paid" and self.rng.random() < 0.2:  # before the import, as a plugin or quick staff do
            self.complete(self.orders[-1], self.rng.choice(["", f"STAFF{len(self.trace)}"]))
            payment = "paid and completed"
        return key, units, payment

    def complete(self, order, tracking):
        """Complete the order in the shop. The goods of an order that nobody has changed then leave the shelf."""
        is_unchanged = not (order.tags or self.shipped(order) or order.is_paid_later)
        self.fake.ship(order.id, tracking)
        order.tags.add("ship")
        order.may_have_left |= bool(tracking)
        if is_unchanged:
            order.taken = self.wanted(order)

    def complete_by_mistake(self):
        """Complete an order that nobody has touched, and undo that after the connector may have read it."""
        order = self.rng.choice(self.orders[-3:])
        is_untouched = not (order.tags or order.handled or order.is_paid_later or order.most_wanted["EBOOK"])
        if not (is_untouched and self.staff_ship and self.shop.id(order.id)):
            raise NotPossible
        self.shop.advance(60)
        with self.seen_by_connector(order):
            self.fake.ship(order.id)
        self.fake.undo_completion(order.id)
        return order.id

    def change_in_shop(self):
        """Try actions on a recent order until the shop allows one."""
        order = self.rng.choice(self.orders[-3:])
        for _ in range(4):
            name, action = self.rng.choice(self._staff_actions(order))
            with suppress(NotPossible):
                result = action()
                order.tags.add(name)
                order.goodwill += SMALL_REFUND * name.startswith("refund_amount")
                if name in {"set_quantity", "refund_pending", "refund"} and not self.shop.id(order.id):
                    order.tags.add(f"{name} before the import")
                if name == "delete" and order.has_unread_restock and not self.is_woocommerce:
                    order.tags.add("restock is unreadable")  # a documented limit
                if name == "delete_refund" and self.shipped(order) and not self.unshipped(order):
                    order.tags.add("delete_refund after shipping")  # a documented limit
                self.done[name] += 1
                return order.id, name, result
        raise NotPossible

    def _staff_actions(self, order):
        fake, key, rng, number = self.fake, order.id, self.rng, len(self.trace)
        wanted = fake.wanted(key)
        sku = rng.choice([*wanted] or ["CUP"])
        edited = rng.choice([sku, sku, "TEA"]).replace("EBOOK", "TEA")
        quantity = rng.randint(0, 3)
        sizes = ("SHIRT-M", "SHIRT-L") if "SHIRT-M" in wanted else ("SHIRT-L", "SHIRT-M")
        actions = {
            "pay": (3, lambda: fake.pay(key)),
            "cancel": (1, lambda: fake.cancel(key)),
            "delete": (1, lambda: fake.delete(key)),
            "hold": (1, lambda: fake.hold(key)),
            "release": (4, lambda: fake.hold(key, held=False)),
            "set_quantity": (2, lambda: fake.set_quantity(key, edited, quantity) or (edited, quantity)),
            "change_variant": (3, lambda: fake.change_variant(key, *sizes)),
            "dearer_size": (2, lambda: self.change_size(order, sizes[0], "SHIRT-XL")),
            "addition_undone": (2, lambda: self.add_and_remove(order)),
            "brief_hold": (2, lambda: self.hold_briefly(order)),
            "change_address": (1, lambda: fake.change_address(key, f"Torstraße {number + 2}")),
            "change_note": (1, lambda: self.change_note(order, f"Ring {number} times")),
            "change_method": (1, lambda: fake.change_shipping_method(key, rng.choice(["Express", "Priority 24h"]))),
            "refund_and_restock": (3, lambda: self.refund(order, sku, restock=True)),
            "refund": (1, lambda: self.refund(order, sku, restock=False)),
            "refund_amount": (1, lambda: fake.refund(key, amount=SMALL_REFUND)),
            "ship": (1, lambda: self.complete(order, rng.choice(["", f"STAFF{number}"]))),
        }
        if self.is_woocommerce:
            actions |= {
                "refund_without_quantity": (1, lambda: fake.refund(key, {sku: 1}, with_quantities=False) or sku),
                "change_text": (3, lambda: self.change_text(order, edited, f"No. {number}")),
                "coupon_size": (3, lambda: self.change_discounted_size(order, *sizes)),
                "delete_refund": (1, lambda: fake.delete_refund(key)),
                "restore": (12, lambda: fake.restore(key)),
                "fail_payment": (2, lambda: fake.fail_payment(key)),
            }
        else:
            actions |= {
                "flag_risk": (1, lambda: fake.flag_risk(key)),
                "dispute": (1, lambda: fake.dispute(key)),
                "expire_authorization": (2, lambda: fake.expire_authorization(key)),
                "refund_pending": (1, lambda: self.refund(order, sku, restock=True, is_pending=True)),
                "refund_amount_pending": (1, lambda: fake.refund_pending(key, amount=SMALL_REFUND)),
                "refunds_succeed": (4, lambda: fake.finish_refunds(key)),
                "refunds_fail": (2, lambda: fake.finish_refunds(key, succeed=False)),
            }
        return [(name, action) for name, (weight, action) in actions.items() for _ in range(weight)]

    def change_size(self, order, old, new):
        self.fake.change_variant(order.id, old, new)
        order.tags.add("change_variant")
        if not self.shop.id(order.id):
            order.tags.add("set_quantity before the import")

    def change_discounted_size(self, order, old, new):
        """The new line lacks the coupon's discount until staff apply the coupon again."""
        if new in self.fake.wanted(order.id):
            raise NotPossible
        self.change_size(order, old, new)
        with self.seen_by_connector(order):
            self.fake.set_price(order.id, new, PRICES[new] + 249)
        self.fake.set_price(order.id, new, PRICES[new])

    def add_and_remove(self, order):
        before = self.fake.wanted(order.id)
        if "TEA" in before or order.tags & {"refund", "refund_and_restock", "refund_pending"}:
            raise NotPossible
        with self.seen_by_connector(order):
            self.fake.set_quantity(order.id, "TEA", 1)
        self.fake.set_quantity(order.id, "TEA", 0)
        order.tags.add("set_quantity")

    def hold_briefly(self, order):
        """Unless the order was already waiting, its hold is not listed."""
        was_waiting = not self.shop.id(order.id) or self.shop.view(order.id).process.shop.last_read.reason
        if self.fake.state(order.id) != "open" or order.is_paid_later:
            raise NotPossible
        with self.seen_by_connector(order):
            self.fake.hold(order.id)
        causes = [item.problem for item in self.shop.items(order.id) if item.kind is Kind.HOLD]
        assert was_waiting or not any("on hold in the shop" in cause for cause in causes), f"{order.id} is listed early"
        self.fake.hold(order.id, held=False)

    @contextmanager
    def seen_by_connector(self, order):
        """Let the connector read the first step of a change, if the shop has accepted that step."""
        yield
        self.observe()
        self.shop.advance(3)
        if self.shop.id(order.id):
            self.sync()

    def change_note(self, order, text):
        self.fake.change_note(order.id, text)
        order.note = text

    def change_text(self, order, sku, size):
        order.sizes[self.fake.change_text(order.id, sku, size)] = size
        return sku, size

    def refund(self, order, sku, *, restock, is_pending=False):
        """Refund one unit. If the shop knows that all have shipped, the customer has sent it back."""
        is_return = self.reported(order)[sku] - order.returned[sku] >= self.fake.wanted(order.id).get(sku, 0)
        before = self.fake.available(sku) if sku in STOCKED else 0
        if is_pending:
            self.fake.refund_pending(order.id, {sku: 1})
        else:
            self.fake.refund(order.id, {sku: 1}, restock=restock)
        if not is_return and self.shipped(order)[sku] > self.reported(order)[sku]:
            order.tags.add("refund before the report")
        if is_return and sku in STOCKED:
            order.returned[sku] += 1
            order.has_unread_restock = True
            order.back[sku] += self.fake.available(sku) - before
            self.shelf[sku] += self.fake.available(sku) - before
        return sku

    def use_counter(self):
        sku = self.rng.choice(["CUP", "TEA"])
        if self.counter_sales and self.rng.random() < 0.3:
            key, sku = self.counter_sales.pop()
            self.fake.return_at_counter(key, {sku: 1})
            self.shelf[sku] += 1
            return "return", sku
        self.counter_sales.append((self.fake.sell_at_counter({sku: 2}), sku))
        self.shelf[sku] -= 2
        return "sale", sku

    # The connector, and staff in Orderwright

    def sync(self):
        """Make a pass with faults, or end it early as a crash would."""
        rate, length = self.rng.choice([0, 0, 0.1, 0.3]), self.rng.choice([None, None, None, 1, 2])
        faults = ["refuse", "drop_request", "drop_reply", "drop_reply", "delay"]
        self.fake.fault = lambda _request: self.rng.choice(faults) if self.rng.random() < rate else ""
        entries, passing = [], self.shop.passing(poll=self.rng.random() < 0.8)
        with suppress(Transient):
            entries += islice(passing, length)
        passing.close()
        self.fake.fault = lambda _request: ""
        return rate, length, [tuple(entry) for entry in entries if entry.action != "stock"]

    def ship(self):
        for order in self.rng.sample(self.orders, len(self.orders)):
            if self.shop.id(order.id) and not self.shop.view(order.id).order.holds:
                with suppress(ValueError):  # no parcel is waiting
                    parcel = min(self.on_pick_list(order))
                    tracking = self.shop.ship(order.id, tracking=f"T{len(self.trace)}")
                    order.handled.add(parcel)
                    return order.id, tracking
        return None

    def pack(self):
        """Scan an order's parcels. Staff may then complete it in the shop, without a tracking number."""
        order = self.rng.choice(self.orders[-3:])
        if not (self.staff_ship and self.shop.id(order.id) and self.on_pick_list(order)):
            raise NotPossible
        self.shop.pack(order.id)
        order.handled |= self.on_pick_list(order)
        if self.rng.random() < 0.5:
            self.complete(order, "")
        return order.id, sorted(order.tags)

    def receive(self):
        self.shop.pipeline.receive_stock("JUG", 2)
        self.shelf["JUG"] += 2

    def change_here(self):
        order = self.rng.choice(self.orders[-3:])
        if not self.shop.id(order.id):
            raise NotPossible
        kind, arguments = self.rng.choice(
            [(c.CancelOrder, {}), (c.CancelOrder, {"lines": {1: 1}}), (c.EditOrder, {"remove": {1: 1}})]
        )
        self.shop.execute(kind, order.id, **arguments)
        if arguments:
            order.removed_here[decode_id(self.shop.view(order.id).placed.lines[0].sku)] += 1
        order.tags.add("change_here")
        return order.id, kind.__name__, arguments

    def wait(self):
        self.fake.finish_delayed()
        self.shop.advance(seconds := self.rng.choice([1, 3, 60, 400]))
        return seconds

    def deliver_webhooks(self):
        """Deliver some webhooks, in any sequence and possibly twice."""
        for headers, body in self.rng.choices(self.fake.webhooks, k=3):
            signature = {name.lower(): value for name, value in headers.items()}[self.webhooks.signature_header.lower()]
            self.webhooks.verify(signature, body, self.webhooks.secrets())
            if event := self.webhooks.parse(body):
                self.shop.connector.store.wake("main", event.about)

    # The clerk

    def review(self):
        """Let the connector catch up, check the goods and the money, and work through the list."""
        self.fake.finish_delayed()
        has_deletion = not self.is_woocommerce and any("delete" in order.tags for order in self.orders)
        self.shop.advance(90_000 if has_deletion else 4000)  # Shopify shows a deletion only in the daily read
        self.shop.sync(stock=False)
        before = {order.id: self.shipped(order) for order in self.orders}
        self.catch_up()
        for order in self.orders:
            order.has_unread_restock = False
            self.check_goods(order, self.shipped(order) - before[order.id])
            self.check_owed(order)
        for order in self.orders:
            self.work_through(order)

    def catch_up(self):
        """Alternate between the workers and the connector until the connector has no news."""
        for _ in range(10):
            self.shop.work()
            entries = self.shop.sync(stock=False, poll=False)
            self.observe()
            if not [entry for entry in entries if entry.action not in {"skip", "problem"}]:
                return
        raise AssertionError(f"the connector never rests: {entries}")

    def work_through(self, order):
        """Follow one item at a time, and let the connector react. Stop when all remaining items advise waiting."""
        self.current, waiting = order, set()
        for _ in range(30):
            items = [
                (view, item) for view in self.shop.views(order.id) for item in self.clerk.items(view.order_id).values()
            ]
            items = [(view, item) for view, item in items if (view.order_id, item.key) not in waiting]
            if not items:
                return
            view, item = min(items, key=lambda pair: pair[1].kind is Kind.MONEY_OWED)  # conflicts come first
            self.trace.append(f"item: {view.order_id} {item.problem}. {item.action}")
            if item.kind is not Kind.PARCEL_CHECK:
                self.done["items"] += 1
            if item.key.startswith("shop-refunding"):
                self.fake.finish_delayed()
                self.shop.advance(400)
                self.catch_up()
            elif self.follow_in_shop(order, item):
                self.shop.sync(stock=False)
                self.catch_up()
                assert item.key not in self.clerk.items(view.order_id), f"advice: the shop does not settle {item}"
            elif item.kind is Kind.MONEY_OWED:
                self.repay(order, view, item)
                self.catch_up()
            elif self.clerk.follow(view.order_id, item):
                self.catch_up()
            else:
                awaits_shop = item.key == "shop-refund-pending" or item.tag == "hold shop-status"
                assert awaits_shop or item.actions[0].name is ActionName.RESTOCK_PARCEL, f"advice: none for {item}"
                waiting.add((view.order_id, item.key))
        raise AssertionError(f"advice: {order.id} keeps getting new items")

    def follow_in_shop(self, order, item):
        """Do what the item asks of the shop's staff, and return whether it asks for something that they can do."""
        with suppress(NotPossible):
            if item.key == "shop-uncaptured":
                self.fake.pay(order.id)
                return True
            if item.key.startswith("shop-total") and not self.kept(order):
                self.fake.cancel(order.id)
                return True
            is_certain = item.kind is Kind.MONEY_OWED and item.actions[0].amount
            advice = item.action.removeprefix(  # these staff never mark the wrong order
                "If the order was marked as paid by mistake, reverse that payment. Otherwise: "
            )
            if is_certain and advice.startswith("Refund it in the shop") and self.rng.random() < 0.7:
                self.fake.refund(order.id, amount=item.amount.amount)
                return True
        return False

    def repay(self, order, view, item):
        """Pay the amount in another way. If the item names none, work it out."""
        amount = item.amount.amount
        if not item.actions[0].amount:
            delivered = self.kept(order) | (order.most_wanted if "ship" in order.tags else Counter())
            downloads = PRICES["EBOOK"] * self.fake.wanted(order.id).get("EBOOK", 0)
            price = _value(delivered - order.returned) + (SHIPPING + downloads if delivered else 0)
            amount = max(0, min(amount, self.net_payment(order) - price))
        order.repaid += amount
        self.trace.append(f"clerk: repays {amount}")
        settle = c.SettleMoneyOwed(decode_id(view.order_id), item=item.key, note="paid", confirm=True)
        self.shop.pipeline.client.execute(settle)

    def is_true(self, action):
        order = self.current
        if action.name is ActionName.RESTOCK_PARCEL:  # no parcel comes back in these histories
            return False
        if action.name is ActionName.CONFIRM_GOODS_LEFT:
            return True
        if action.when is Condition.GOODS_ARE_BACK:
            return self._units_of_return(action) <= order.back
        if action.when is Condition.DIFFERENCE_IS_PAID:
            return int(order.id) % 3 == 0
        if action.when is Condition.SHIP_REGARDLESS and action.hold != "shop-status" and "ship" not in order.tags:
            return int(order.id) % 2 == 0  # the customers of these orders are trusted, and their refunds are goodwill
        return False

    def contents(self, action):
        return dict(by_line(self.shop.view(self.current.id).fulfillments[action.parcel].units))

    def prepare(self, item, action):
        """Before a conflict ends, compare the order with the shop and correct it, as the advice says."""
        order = self.current
        order.may_have_left |= action.name is ActionName.CONFIRM_GOODS_LEFT
        if item.kind is Kind.STOCK_CHECK and order.may_have_left:  # the shelf had at least the units that have left
            left = sum(map(self.shipped, self.orders), Counter())
            self.shelf.update((left - self.shelf) & self.shipped(order))
        if action.name is ActionName.RECEIVE_RETURN:
            order.back -= self._units_of_return(action)
        if action.name is ActionName.CANCEL_RETURN and "refund before the report" in order.tags:
            order.is_told = True  # a late report has made the refund look like a return
        if action.when is Condition.SHIP_REGARDLESS:
            order.tags.add("regardless")
        if action.name is ActionName.ACCEPT_SHOP_LINES:
            due = open_conflicts(self.shop.view(order.id))[item.key].edit.due
            if action.reason == "waived":
                order.waived += due
            elif not order.is_paid_later:
                order.paid += due
            return
        if item.kind not in {Kind.SHOP_CHANGE, Kind.HOLD, Kind.EDIT}:
            return
        order.is_told |= not item.problem.startswith("The order was restored")
        if action.name is not ActionName.RELEASE_HOLD:
            return
        view = self.shop.view(order.id)
        address = self.shop.runtime.storage.key_store().decrypt_person(view.order.placed.person).ship_to
        with suppress(CommandRefused):
            self.shop.execute(c.ChangeAddress, order.id, address=replace(address, street=self.fake.street(order.id)))
        is_gone = self.fake.state(order.id) == "ended"
        excess = self.unshipped(order) if is_gone else self.kept(order) - order.returned - self.wanted(order)
        for line in view.placed.lines:
            for _ in range(excess[decode_id(line.sku)]):
                with suppress(CommandRefused):
                    self.shop.execute(c.CancelOrder, order.id, lines={line.number: 1})
                    excess[decode_id(line.sku)] -= 1

    def _units_of_return(self, action):
        units = Counter()
        for part in self.shop.view(self.current.id).returns.by_number[action.number].opened.units:
            units[decode_id(part.sku)] += part.quantity
        return units

    # Observations

    def shipped(self, order):
        return _goods(self.shop.shipped(order.id)) if self.shop.id(order.id) else Counter()

    def unshipped(self, order):
        return _goods(self.shop.unshipped(order.id)) if self.shop.id(order.id) else Counter()

    def on_pick_list(self, order):
        view = self.shop.view(order.id)
        return {
            (view.order_id, number)
            for number, each in view.fulfillments.items()
            if each.picking and not each.has_left()
        }

    def kept(self, order):
        return self.shipped(order) + self.unshipped(order)

    def wanted(self, order):
        return _goods(self.fake.wanted(order.id))

    def reported(self, order):
        return sum((_goods(units) for _, units in self.fake.reports(order.id)), Counter())

    def net_payment(self, order):
        """Return what the customer has paid and will not get back."""
        if self.is_woocommerce:
            listed = [refund for refund in self.fake.refunds[int(order.id)] if not _is_unpaid_request(refund)]
            refunded = sum(_cents(refund["amount"]) for refund in listed)
            refunded += sum(amount for amount, is_listed in self.fake.paid_through_api[int(order.id)] if not is_listed)
        else:
            refunded = order.paid - self.fake.orders[order.id].refundable
        return order.paid - refunded - order.repaid

    # Invariants

    def check_departures(self, order):
        """No unit counts as shipped that nobody has packed, reported or confirmed."""
        if order.may_have_left or not (self.staff_ship and self.shop.id(order.id)):
            return
        view = self.shop.view(order.id)
        left = {
            (view.order_id, number)
            for number, each in view.fulfillments.items()
            if each.handed_over and each.warehouse()
        }
        assert left <= order.handled, f"{order.id} counts as shipped, although nobody packed it"

    def check_goods(self, order, left):
        """Goods that `left` since the connector's pass, or that no hold stops, are wanted and paid for."""
        if not self.shop.id(order.id):
            return
        free = Counter() if self.shop.view(order.id).order.holds else self.unshipped(order)
        if not free + left:
            return
        assert left or self.fake.state(order.id) == "open", f"{order.id} ships although the shop has stopped it"
        assert free + left <= self.wanted(order), f"{order.id} ships goods that the shop does not want"
        if not left:
            self.check_texts(order)
        if "regardless" in order.tags:
            return
        assert not order.tags & {"flag_risk", "dispute"}, f"{order.id} ships although its payment is in doubt"
        price = _value(self.kept(order) & self.wanted(order)) + SHIPPING
        goodwill = min(order.goodwill, min(PRICES[sku] for sku in free + left) - 2 * ROUNDING)  # it pays for no unit
        is_paid = price <= self.net_payment(order) + order.waived + goodwill + ROUNDING
        is_unknown = self.is_woocommerce and "set_quantity before the import" in order.tags  # a documented limit
        assert is_paid or order.is_paid_later or is_unknown, f"{order.id} ships after its money was returned"

    def check_texts(self, order):
        """The goods that are about to ship have the shop's note and sizes."""
        view = self.shop.view(order.id)
        person = self.shop.runtime.storage.key_store().decrypt_person(view.placed.person)
        assert person.note == order.note, f"{order.id} ships with an old note"
        texts = view.placed.line_texts(person)
        lines = view.placed.lines_by_number()
        for units in open_units(view.order, view.handed_over()):
            if size := order.sizes.get(lines[units.line].line_id):
                assert texts.get(units.line, "").endswith(size), f"{order.id} ships with an old text"

    def check_owed(self, order):
        """Check the debts, unless their advice says that refunds are unknown."""
        debts = [item for item in self.shop.items(order.id) if item.kind is Kind.MONEY_OWED]
        doubts = ("only what is still due", "did not confirm a refund", "Do not pay it yourself")
        owed = sum(item.amount.amount for item in debts if not any(doubt in item.action for doubt in doubts))
        limit = max(0, self.net_payment(order))
        if self.is_woocommerce and "set_quantity before the import" in order.tags:  # a documented limit
            limit += max(0, _value(order.most_wanted) + SHIPPING - order.paid)
        assert owed <= limit + ROUNDING, f"{order.id} owes money that the shop does not have"

    def check_sent_refunds(self, order):
        """The connector repeats no request, and refunds only goods that were removed in Orderwright and do not ship."""
        reasons = [body["reason"] for body in self.fake.refund_requests]
        assert len(set(reasons)) == len(reasons), "a refund request was repeated"
        if sent := sum(amount for amount, _ in self.fake.paid_through_api[int(order.id)]):
            kept = self.kept(order) - order.returned
            price = _value(kept) + (SHIPPING if kept else 0) - order.waived
            is_unknown = "set_quantity before the import" in order.tags  # a documented limit
            assert sent + price <= order.paid + ROUNDING or is_unknown, f"{order.id} was refunded twice"

    def finish(self):
        self.review()
        self.review()
        if any(entry.action == "stock later" for entry in self.shop.sync()):
            self.shop.advance(400)  # a second read after Shopify's listing lag confirms the figure
            self.shop.sync()
        for order in self.orders:
            self.check_order(order)
            if self.is_woocommerce:
                self.check_sent_refunds(order)
        self.check_stock()
        assert [entry for entry in self.shop.sync() if entry.action not in {"skip", "problem"}] == []

    def check_order(self, order):
        """Both sides agree about the goods, the tracking numbers, the address and the money, or a person was told."""
        key, fake = order.id, self.fake
        state, wanted, items = fake.state(key), self.wanted(order), self.shop.items(key)
        numbers = [tracking for tracking, _ in fake.reports(key)]
        assert not [item for item in items if "is not synchronized" in item.problem]
        if order.has_only_left():
            assert self.shipped(order) == order.taken, f"{key} was completed, but its sale is not recorded"
            assert not [item for item in items if item.kind is Kind.MONEY_OWED], f"{key} is falsely owed"
        if not self.shop.id(key):
            assert not numbers
            assert state in {"waiting", "ended"} or items or not wanted, f"{key} is neither imported nor listed"
            return
        view, *cancelled = self.shop.views(key)
        shipped, unshipped = self.shipped(order), self.unshipped(order)
        parcels = [parcel for each in cancelled for parcel in each.fulfillments.values() if parcel.has_left()]
        assert not any(parcel.created.warehouse for parcel in parcels), f"{key} has shipped twice"
        assert len(set(numbers)) == len(numbers), f"a parcel of {key} was reported twice"
        assert self.reported(order) <= shipped <= order.most_wanted
        is_received = self.follows_stock or not +order.back  # a trusted restock needs no clerk; `check_stock` covers it
        assert is_received or order.tags & {"delete_refund", "restock is unreadable"}, (
            f"the restock of {key} was undone"
        )
        is_unlisted = order.tags & {"set_quantity before the import", "refund_pending before the import"}  # documented
        if not (items or is_unlisted or order.tags & {"ship", "delete_refund"}):
            price = _value(shipped + unshipped) + SHIPPING + PRICES["EBOOK"] * order.most_wanted["EBOOK"]
            assert self.net_payment(order) <= price + ROUNDING or order.is_told, f"{key} has paid too much"
        if items or order.is_told or state == "waiting":
            return
        left = [
            parcel.tracking for parcel in view.fulfillments.values() if parcel.handed_over and parcel.created.warehouse
        ]
        assert "ship" in order.tags or sorted(left) == sorted(numbers), f"the shop lacks a tracking number of {key}"
        assert not unshipped or self.shop.street(key) == fake.street(key)
        is_return_undone = (
            order.returned and "delete_refund" in order.tags
        ) or "delete_refund after shipping" in order.tags
        if state != "ended" and "ship" not in order.tags and not is_return_undone:
            kept = shipped + unshipped - order.returned
            removed = order.removed_here if unshipped else Counter()  # staff are told after the last parcel
            assert kept <= wanted <= kept + removed, f"{key} does not ship what the shop expects"
            assert state == "completed" or unshipped, f"{key} stays open"

    def check_stock(self):
        """The shop offers what is on the shelf and no order on either side needs.

        An order's units are in doubt if it was both changed and shipped in the shop. They also
        are while the shop reserves units that staff added or restored against the advice of a listed item.
        """
        free, in_doubt = self.shelf.copy(), Counter()
        for order in self.orders:
            is_open = self.fake.state(order.id) != "completed" and self.wanted(order)
            only_in_shop = self.wanted(order) + order.returned - self.kept(order) if is_open else Counter()
            free.subtract(self.kept(order) + only_in_shop)
            is_listed = order.is_told or self.shop.items(order.id)
            # WooCommerce reserves refunded units again after a restore, and keeps those of an unconfirmed refund.
            is_unconfirmed = self.is_woocommerce and any(map(_is_unpaid_request, self.fake.refunds[int(order.id)]))
            keeps_refunded = self.fake.state(order.id) == "open" and ("restore" in order.tags or is_unconfirmed)
            is_changed = is_open and order.tags & {"set_quantity", "change_variant", "restore"}
            is_reopened = (is_listed and (is_changed or keeps_refunded)) or (is_unconfirmed and keeps_refunded)
            is_not_restocked = "refund before the import" in order.tags and not self.shop.id(order.id)
            is_unknown = order.tags & {"ship", "delete_refund", "restock is unreadable"}
            if is_reopened or is_not_restocked or (is_unknown and not order.has_only_left()):
                in_doubt += order.most_wanted
        for sku in STOCKED:
            least, most = (max(0, free[sku] + extra - SAFETY_STOCK) for extra in (-in_doubt[sku], in_doubt[sku]))
            assert least <= self.fake.available(sku) <= most, (
                f"the shop offers {self.fake.available(sku)} x {sku}, not {least}"
            )


def _goods(units):
    return Counter({sku: count for sku, count in units.items() if sku in STOCKED})


def _is_unpaid_request(refund):
    return refund["reason"].startswith("Orderwright") and not refund["refunded_payment"]


def _value(units):
    return sum(PRICES[sku] * count for sku, count in units.items())


def _cents(text):
    return round(float(text) * 100)
