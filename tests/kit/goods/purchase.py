"""What a customer has ordered, at which prices, and how much the customer has approved.

Every amount here comes from the model's own submissions and edits. Orderwright supplies only line numbers and
quantities, and `invariants.py` compares those with the goods.
"""

from collections import Counter
from dataclasses import dataclass, field

from orderwright.domain.bundles import as_ordered
from orderwright.domain.values import Units, by_line

SKUS = ("cup", "pot")
BUNDLES = {"set": {"pot": 1, "cup": 2}}
DOWNLOAD = "ebook"
SHIPPING = 499


def goods_in(sku, quantity=1):
    """Return the physical units of a product by SKU. A download has none."""
    parts = {} if sku == DOWNLOAD else BUNDLES.get(sku, {sku: 1})
    return +Counter({part: units * quantity for part, units in parts.items()})


def by_sku(units):
    """Return the physical units among Orderwright's `Units` by SKU."""
    return sum((goods_in(item.sku, item.quantity) for item in units), Counter())


def ordered(view, units):
    """Return Orderwright's `Units` by line number, with bundles in place of their components."""
    return by_line(as_ordered(view.order.placed.bundles, tuple(units)))


@dataclass(frozen=True)
class Line:
    sku: str
    quantity: int
    amount: int

    def price(self, quantity):
        """Return the price of the first `quantity` units."""
        return self.amount * quantity // self.quantity


@dataclass
class Edit:
    """A requested edit. The customer has approved `due` for it, and has paid that in cash if `is_cash`.

    A cancellation can lower the price. `to_authorize` is the price at the time of the edit's authorization, and
    `to_capture` is the same amount, unless nothing was due any more at the time of the capture.
    """

    number: int
    removed: Counter[int]
    added: dict[int, Line]
    due: int = 0
    is_cash: bool = False
    is_applied: bool = False
    to_authorize: int = 0
    to_capture: int = 0


@dataclass
class Purchase:
    """One order. A free replacement names the order that was `paid` for.

    - `components`: the lines of the bundles' components, each with its share of the price, give or take a cent.
    - `may_cancel`: the units that the customer has cancelled or edited out.
    - `approved`: the submitted total and the approved payments of the applied edits, less what the gateway has released.
    - `way`: how the customer pays what no gift card covers. `providers.py` lists the ways.
    - `paid_elsewhere`, `repaid`: what the shop has collected and paid back outside the gateway, except for refused edits.
    - `unrecorded`: the part of `paid_elsewhere` that paid an invoice. Staff record it only after its price falls.
    - `collected_for_parcels`: the part of `paid_elsewhere` that paid for parcels which had shipped unpaid.
    - `goodwill`, `refunded`: the amount and the units that staff have refunded without a return or a claim.
    - `damaged`: the refunded goods that the customer keeps. `found` are those that arrived after their compensation.
    - `returned`: the goods that came back, by SKU. `claimed` are those that were replaced or refunded because a box
      lacked them.
    """

    order_id: str
    policy: str
    lines: dict[int, Line]
    paid: str = ""
    components: dict[int, Line] = field(default_factory=dict)
    approved: int = 0
    paid_for_edits: int = 0
    is_edit_payment_refunded: bool = False
    is_authorized: bool = False
    way: str = ""
    has_gift_card: bool = False
    paid_elsewhere: int = 0
    unrecorded: int = 0
    collected_for_parcels: int = 0
    written_off: int = 0
    repaid: int = 0
    goodwill: int = 0
    is_shipping_refunded: bool = False
    refunded: list[Units] = field(default_factory=list)
    damaged: Counter[str] = field(default_factory=Counter)
    found: Counter[str] = field(default_factory=Counter)
    edits: list[Edit] = field(default_factory=list)
    pending: Edit | None = None
    may_cancel: Counter[int] = field(default_factory=Counter)
    returned: Counter[str] = field(default_factory=Counter)
    claimed: Counter[str] = field(default_factory=Counter)
    last_checked: object = None

    def line(self, number):
        return self.lines.get(number) or self.components[number]

    def quantities(self):
        return Counter({number: line.quantity for number, line in self.lines.items()})

    def kept(self, view):
        """Return the quantities that are not cancelled."""
        return self.quantities() - ordered(view, view.order.cancelled)

    def goods(self, quantities):
        return sum((goods_in(self.line(number).sku, units) for number, units in quantities.items()), Counter())

    def value(self, quantities, added=None):
        """Return the price of these quantities and the `added` lines, with the shipping."""
        added = added or {}
        lines = self.lines | added
        quantities = quantities + Counter({number: line.quantity for number, line in added.items()})
        shipping = SHIPPING * self.has_shipping(quantities, added)
        return sum(lines[number].price(units) for number, units in quantities.items()) + shipping

    def has_shipping(self, quantities, added=None):
        """The first physical unit incurs the shipping."""
        lines = self.lines | (added or {})
        is_digital = all(line.sku == DOWNLOAD for line in lines.values())
        return any(is_digital or lines[number].sku != DOWNLOAD for number in quantities)

    def is_approval_known(self):
        """Return whether `approved` is exact. The model follows only the authorizations of the simulator."""
        return self.way == "token" and not (self.has_gift_card or self.is_edit_payment_refunded)

    def increase(self, view, edit):
        """Return by how much the edit raises the price."""
        kept = self.kept(view) - ordered(view, view.order.cancelling_units)
        return max(0, self.value(kept - edit.removed, edit.added) - self.value(kept))

    def due_for(self, view, edit):
        """Return what the edit costs beyond the amount that the customer has approved."""
        kept = self.kept(view) - ordered(view, view.order.cancelling_units)
        value = self.value(kept - edit.removed, edit.added)
        return max(0, value - max(self.approved, self.value(kept)))

    def request(self, edit):
        self.edits.append(edit)
        self.pending = edit

    def price_payment(self, view, operation):
        """Work out the amount of the pending edit's `authorize` or `capture` call, which the gateway gets now."""
        self.follow(view)
        edit = self.pending
        due = min(edit.due, self.due_for(view, edit))
        if operation == "authorize":
            edit.to_authorize = due
        elif due:
            edit.to_capture = edit.to_authorize

    def authorize(self, view):
        """Note the order's own authorization, which the gateway gets now. It covers only what the order is worth."""
        self.follow(view)
        paid = self.approved if self.is_authorized else self.paid_for_edits
        self.is_authorized = True
        self.approved = max(self.value(self.kept(view)), paid)

    def follow(self, view):
        """Take over the pending edit once Orderwright has applied it."""
        edit = self.pending
        status = view.order.edits[edit.number - 1].status if edit else "pending"
        if status != "pending":
            self.pending = None
        if status == "applied":
            edit.is_applied = True
            self.paid_elsewhere += edit.due if edit.is_cash else 0
            self.lines |= edit.added
            self.may_cancel += edit.removed
            paid = edit.due if edit.is_cash else edit.to_capture
            self.approved += paid
            self.paid_for_edits += paid
        if self.paid_for_edits and any(refund.automatic for refund in view.payment.refunds.values()):
            self.is_edit_payment_refunded = True
        for part in view.order.placed.lines:
            if part.number not in self.lines and part.number not in self.components:
                bundle = self.lines[part.bundle]
                share = bundle.amount * part.quantity // goods_in(bundle.sku, bundle.quantity).total()
                self.components[part.number] = Line(part.sku, part.quantity, share)
        if view.payment.authorized and not self.is_authorized:  # nothing was due, so the gateway got no call
            self.is_authorized = True
            self.approved = max(self.value(self.quantities() - self.may_cancel), self.paid_for_edits)
