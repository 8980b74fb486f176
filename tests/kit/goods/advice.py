"""Connect the clerk of `tests/kit/clerk.py` to the physical model, which supplies the facts and does the physical work."""

from collections import Counter
from dataclasses import replace

from orderwright import commands as c
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.core.attention_item import ActionName, Condition, Kind
from orderwright.domain.values import by_line
from tests.kit.clerk import Clerk, Facts
from tests.kit.goods.purchase import by_sku


class Desk(Facts):
    """The clerk's view of the model: both the shop that runs the commands and the source of facts."""

    def __init__(self, model):
        self.model = model
        self.view = model.shop.view
        self.clerk = Clerk(self, self, model.random, model.log.append)

    def follow_an_item(self):
        """Follow a stock check of a transfer, or any item of any order. Return False if all items advise waiting."""
        if checks := sorted(self.model.shop.stock_checks()):
            self.model.log.append(f"item: count {checks[0]}")
            self.model.count_now(checks[0])
            assert checks[0] not in self.model.shop.stock_checks(), f"advice: a count does not clear {checks[0]}"
            self.model.work()  # a poll can bring another short pick, which asks for another count
            return True
        for order_id, purchase in self.model.purchases.items():  # the clerk compares Unpaid with the bank statement
            if purchase.unrecorded and 0 < balance(self.view(order_id)).awaited < purchase.unrecorded:
                self.do(c.CollectPayment(order_id, how="elsewhere", amount=purchase.unrecorded))
                return True
        items = [(order_id, item) for order_id in self.model.purchases for item in self.clerk.items(order_id).values()]
        for order_id, item in self.model.random.sample(items, len(items)):
            self.model.log.append(f"item {item.key} of {order_id}: {item.problem}")
            if self.clerk.follow(order_id, item):
                return True
        return False

    def do(self, command):
        model = self.model
        if isinstance(command, c.CountStock):
            return model.recount(command.warehouse, command.sku)
        if isinstance(command, c.AdjustStock):
            return model.do(command, may_fail=False)
        purchase = model.purchases[command.order_id]
        if isinstance(command, c.ChangeAddress):  # a warehouse can also reject the clerk's earlier correction
            address = c.Address(name="Test Customer", street=f"Street {len(model.log)}", city="Oslo", country="NO")
            command = replace(command, address=address)
        if isinstance(command, c.ResolveParcel) and not self._box(command.order_id, command.parcel).is_lost:
            lacking = self._lacking(command.order_id, command.parcel, command.lines)  # the clerk claims only these
            purchase.claimed += purchase.goods(lacking)
            command = replace(command, lines=dict(lacking))
        result = model.do(command, may_fail=False)
        if isinstance(command, c.ResolveParcel | c.ResolveCancelledReplacement) and command.shipping:
            model.paid_purchase(command.order_id).is_shipping_refunded = True
        is_deducted = getattr(command, "earlier_refunds", None) == "deduct"
        is_unpaid = model.paid_purchase(command.order_id).unrecorded  # the refund only lowers the invoice
        if is_deducted and (result.effect.refunded or result.effect.owed or is_unpaid):
            model.paid_purchase(command.order_id).goodwill = 0  # it is now a part of the refund for the goods
        if isinstance(command, c.RefundOrder) and command.amount is None:  # the shipping of a total loss
            purchase.is_shipping_refunded = True
        if isinstance(command, c.ResolveParcel):
            self._box(command.order_id, command.parcel).replacement = result.effect.replacement_id
        if isinstance(command, c.CollectPayment) and command.amount == purchase.unrecorded:
            purchase.unrecorded = 0
        elif isinstance(command, c.CollectPayment) and result.effect.settled:
            amount = result.effect.settled.amount
            purchase.approved += amount
            if command.how == "elsewhere":
                purchase.paid_elsewhere += amount
                purchase.collected_for_parcels += amount if command.amount is None else 0
            else:
                purchase.written_off += amount
        return result

    def is_true(self, action):  # noqa: PLR0911 - one case per condition
        match action.when:
            case Condition.PARCEL_LEFT:
                box = self.model.box_of(action.order_id, action.parcel)
                return bool(box) and (box.left or box.at_dock)
            case Condition.PARCEL_LACKED_UNITS:
                lines = [(units.line, units.quantity) for units in action.units]
                lacking = self._lacking(action.order_id, action.parcel, lines)
                return lacking == by_line(action.units) if action.name is ActionName.DISMISS else bool(lacking)
            case Condition.PAID_ELSEWHERE:
                return bool(action.amount) and action.amount.amount == self.model.purchases[action.order_id].unrecorded
            case Condition.UNRELATED_REFUND:
                return True
            case Condition.STOCK_IS_WRONG if action.name is ActionName.WRITE_OFF_STOCK:
                shelf = action.warehouse, action.sku
                # A unit that turned up unnoticed can have made the records right, and the clerk then writes nothing off.
                excess = self.model.recorded(shelf) - self.model.on_hand(shelf)
                return min(excess, self.model.stock_error(shelf)) >= action.quantity
            case Condition.STOCK_IS_WRONG:
                return self.model.stock_error((action.warehouse, action.sku)) != 0
        return False

    def contents(self, action):
        return dict(by_line(self.model.box_of(action.order_id, action.parcel).units))

    def counted(self, action):
        return self.model.on_hand((action.warehouse, action.sku))

    def prepare(self, item, action):
        model = self.model
        if action.name is ActionName.CANCEL_ORDER:
            purchase = model.purchases[action.order_id]
            purchase.may_cancel += model.unshipped(purchase)
        if action.name is ActionName.SETTLE:
            model.purchases[action.order_id].repaid += action.amount.amount
        if item.key.startswith("parcel-"):
            model.box_of(action.order_id, int(item.key.split("-")[1])).resolution = action.name
        if item.kind is not Kind.PARCEL_CHECK:
            return
        order_id = next(other.order_id for other in item.actions if other.order_id)
        box = model.box_of(order_id, int(item.key.split("-")[1]))
        if box and action.name is ActionName.REPORT_SHIPPED:
            box.left = True
            box.reported = True
        elif box and not (box.left or box.at_dock):
            is_wrong = model.parcel(box).stood_down or box.goods != by_sku(model.parcel(box).units)
            if is_wrong or action.name is ActionName.UNPACK_PARCEL:
                model.empty(box)
            else:  # the clerk has found the right goods, whichever lines they were picked for
                box.units = model.parcel(box).units

    def _box(self, order_id, number):
        """Return the box of a parcel. Units that were charged later than the rest of their box have another number."""
        accepted = self.view(order_id).fulfillments[number].accepted
        return self.model.box_of(order_id, accepted.source if accepted else number)

    def _lacking(self, order_id, number, lines):
        """Return the part of these lines that is recorded as shipped in a parcel, but was not in its box or claimed."""
        view = self.view(order_id)
        box = self._box(order_id, number)
        shipped = by_line(view.fulfillments[box.number].shipped_units())
        claimed = sum(map(view.returns.claimed, view.same_box(number)), Counter())
        return Counter(dict(lines)) & (shipped - by_line(box.units) - claimed)
