"""A clerk who follows the needs-attention list. The clerk reads an item's actions, and never its sentences.

The clerk raises an `AssertionError` that starts with "advice" if the product refuses an action that it has advised, or
if the advice does not clear the item. The caller's model checks that no goods or money were lost on the way.
"""

from collections import Counter

from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.payments.refund_commands import WithdrawRefund
from orderwright.application.connectors.shops.accept_lines import AcceptShopLines
from orderwright.application.connectors.shops.departed_goods import ConfirmGoodsLeft
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import Action, ActionName
from orderwright.domain.values import by_line
from tests.kit.attention_keys import check_key_owners
from tests.kit.orders import OSLO

NOTE = "as advised"
MAX_ITEMS = 50
MAY_FAIL = {ActionName.CHARGE_AGAIN, ActionName.CHANGE_PAYMENT_METHOD}
"""The provider can decline these, and the clerk then takes the next alternative."""


class Facts:
    """What the clerk finds out and does outside Orderwright. By default, the records are right."""

    payment_token = None
    """A function that returns the customer's new payment method. Without it, the customer has none."""

    def is_true(self, action):
        """Return whether the condition `action.when` holds."""
        return False

    def contents(self, action):
        """Return the quantities by line that left in the parcel, or None for its recorded contents."""

    def tracking(self, action):
        """Return the tracking number that the parcel left with, or "" for that of its recorded label."""
        return f"T{action.parcel}" if action.needs_tracking else ""

    def counted(self, action):
        """Return the units of `action.sku` at `action.warehouse`, including those in packed parcels."""
        raise AssertionError(f"advice: this test cannot count stock for {action}")

    def lost_edit(self, action):
        """Return the command of the edit that a restore has lost."""
        raise AssertionError(f"advice: this test has lost no edit for {action}")

    def prepare(self, item, action):
        """Do the physical work that precedes the action, such as unpacking a box."""


class Clerk:
    """`shop` has `view(order_id)` and `do(command)`, which also runs the workers.

    With `random`, the clerk takes any alternative that applies instead of the recommended one.
    """

    def __init__(self, shop, facts=None, random=None, log=lambda _line: None):
        self.shop, self.facts, self.random, self.log = shop, facts or Facts(), random, log
        self.paid_back = Counter()  # by order ID, outside Orderwright
        self.done = []  # the actions, each with the result of its command

    def items(self, order_id):
        view = self.shop.view(order_id)
        check_key_owners(view)
        return {item.key: item for item in order_items(view)}

    def work_through(self, order_id, kinds=None):
        """Follow the order's items, including those that appear meanwhile. Return those that advise waiting."""
        waiting = set()
        for _ in range(MAX_ITEMS):
            items = [item for item in self.items(order_id).values() if kinds is None or item.kind in kinds]
            todo = [item for item in items if item.key not in waiting]
            if not todo:
                return items
            if not self.follow(order_id, todo[0]):
                waiting.add(todo[0].key)
        raise AssertionError(f"advice: {order_id} keeps getting new items, such as {todo[0]}")

    def follow(self, order_id, item):
        """Do what the item says until it is gone. Return False if it offers nothing that the clerk can do now."""
        tried = set()
        while item:
            action = self._choose(item, tried)
            if action is None:
                return False
            assert action not in tried, f"advice: {action.command} does not clear {item}"
            tried.add(action)
            self.facts.prepare(item, action)
            self._execute(order_id, action)
            item = self.items(order_id).get(item.key)
            if item and action.then_dismiss and not self._has_more_to_do(item, action, tried):
                self._execute(order_id, Action(ActionName.DISMISS, order_id, item=item.key))
                item = self.items(order_id).get(item.key)
        return True

    def _has_more_to_do(self, item, done, tried):
        """A stock correction ends an item only if no other condition holds, such as that the parcel has left."""
        if not done.warehouse:
            return bool(self._corrections(item, tried))
        return any(action.when and action not in tried and self.facts.is_true(action) for action in item.actions)

    def _corrections(self, item, tried):
        """Return the remaining stock corrections, which all apply."""
        actions = [action for action in item.actions if action.warehouse and action.when and action not in tried]
        return [action for action in actions if self.facts.is_true(action)]

    def _choose(self, item, tried):
        if corrections := self._corrections(item, tried):
            return corrections[0]
        conditional = [action for action in item.actions if action.when and self.facts.is_true(action)]
        if any(action.restock for action in conditional):  # the first condition is the most specific one
            conditional = [action for action in conditional if action.when is conditional[0].when]
        actions = conditional or [action for action in item.actions if not action.when]
        if item.actions[0].name is not ActionName.DISMISS:  # a dismissal would hide advice that does not work
            actions = [action for action in actions if action.name is not ActionName.DISMISS or action.when]
        if not actions or actions[0].name is ActionName.SHOW_ORDER:
            return None
        actions = [action for action in actions if not (action.name in MAY_FAIL and action in tried)]
        actions = [action for action in actions if self._is_possible(action)]
        if not actions:
            return None
        return self.random.choice(actions) if self.random else actions[0]

    def _is_possible(self, action):
        if action.name is ActionName.CHANGE_PAYMENT_METHOD:
            return self.facts.payment_token is not None
        if action.name is ActionName.SETTLE:
            return action.amount is not None  # otherwise a person must work out the amount
        return action.name in _COMMANDS

    def _execute(self, order_id, action):
        self.log(f"clerk: {action.command}")
        command = _COMMANDS[action.name](decode_id(order_id), action, self.facts)
        if action.amount and action.name in {ActionName.SETTLE, ActionName.DISMISS}:
            self.paid_back[order_id] += action.amount.amount
        try:
            self.done.append((action, self.shop.do(command)))
        except CommandRefused as error:
            raise AssertionError(f"advice: {action.command} is refused: {error}") from error


def _lines(action):
    return dict(by_line(action.units)) or None


def _resolve_parcel(resolution):
    return lambda order, action, _: c.ResolveParcel(
        order,
        parcel=action.parcel,
        resolution=resolution,
        problem=action.reason or None,
        lines=_lines(action),
        restock=action.restock,
        shipping=action.shipping,
        order_fees=action.order_fees,
        earlier_refunds=action.earlier_refunds,
    )


def _record(outcome):
    return lambda order, action, _: c.RecordDelivery(order, parcel=action.parcel, outcome=outcome)


def _settle_return(resolution):
    return lambda order, action, _: c.SettleReturn(
        order, number=action.number, resolution=resolution, earlier_refunds=action.earlier_refunds
    )


def _resolve_replacement(resolution):
    return lambda order, action, _: c.ResolveCancelledReplacement(
        order,
        resolution=resolution,
        shipping=action.shipping,
        order_fees=action.order_fees,
        earlier_refunds=action.earlier_refunds,
    )


def _by_number(command):
    return lambda order, action, _: command(order, number=action.number)


def _step(command, **fields):
    return lambda order, action, _: command(order, name=action.step, parcel=action.parcel or None, **fields)


def _release(order, action, _facts):
    """The advice for a payment review states what would ship unpaid, so the clerk confirms that."""
    hold = {"reason": action.reason} if action.reason else {"name": action.hold}
    return c.ReleaseOrder(order, **hold, confirm=action.hold == "PAYMENT_REVIEW")


_COMMANDS = {
    ActionName.DISMISS: lambda order, action, _: c.DismissItem(order, item=action.item, note=NOTE),
    ActionName.SETTLE: lambda order, action, _: c.SettleMoneyOwed(
        order, item=action.item, note=NOTE, confirm=action.stops_refund
    ),
    ActionName.RELEASE_HOLD: _release,
    ActionName.CANCEL_ORDER: lambda order, *_: c.CancelOrder(order, reason="other"),
    ActionName.CHANGE_ADDRESS: lambda order, *_: c.ChangeAddress(order, address=replace(OSLO, street="Street 2")),
    ActionName.CHANGE_PAYMENT_METHOD: lambda order, _, facts: c.ChangePaymentToken(order, token=facts.payment_token()),
    ActionName.CHARGE_AGAIN: lambda order, *_: c.CollectPayment(order, how="again"),
    ActionName.RECORD_PAID_ELSEWHERE: lambda order, action, _: c.CollectPayment(
        order, how="elsewhere", amount=action.amount and action.amount.amount
    ),
    ActionName.WRITE_OFF_PAYMENT: lambda order, *_: c.CollectPayment(order, how="written_off"),
    ActionName.REFUND_AMOUNT: lambda order, action, _: c.RefundOrder(order, amount=action.amount.amount),
    ActionName.REFUND_ALL: lambda order, *_: c.RefundOrder(order),
    ActionName.DECIDE_REFUND: lambda order, action, _: c.DecideRefund(
        order, item=action.item, earlier_refunds=action.earlier_refunds
    ),
    ActionName.WITHDRAW_REFUND: _by_number(WithdrawRefund),
    ActionName.REPEAT_EDIT: lambda _, action, facts: facts.lost_edit(action),
    ActionName.ACCEPT_SHOP_LINES: lambda order, action, _: AcceptShopLines(
        order, item=action.item, difference=action.reason
    ),
    ActionName.CONFIRM_GOODS_LEFT: lambda order, *_: ConfirmGoodsLeft(order),
    ActionName.REPORT_SHIPPED: lambda order, action, facts: c.ShipParcel(
        order, parcel=action.parcel, lines=facts.contents(action), tracking=facts.tracking(action)
    ),
    ActionName.UNPACK_PARCEL: lambda order, action, _: c.UnpackParcel(order, parcel=action.parcel),
    ActionName.SET_PARCEL_DETAILS: lambda order, action, _: c.SetParcelDetails(
        order, parcel=action.parcel, weight_g=500
    ),
    ActionName.RECORD_DELIVERED: _record("delivered"),
    ActionName.RECORD_LOST: _record("lost"),
    ActionName.RECORD_RETURNED: _record("returned"),
    ActionName.RESHIP_PARCEL: _resolve_parcel("replace"),
    ActionName.REFUND_PARCEL: _resolve_parcel("refund"),
    ActionName.CLOSE_PARCEL: _resolve_parcel("none"),
    ActionName.RESTOCK_PARCEL: lambda order, action, _: c.ResolveParcel(
        order, parcel=action.parcel, resolution="none", problem="returned", restock=True
    ),
    ActionName.RETURN_UNBILLED: lambda order, *_: c.CreateReturn(order, unbilled=True),
    ActionName.APPROVE_RETURN: _by_number(c.ApproveReturn),
    ActionName.REJECT_RETURN: _by_number(c.RejectReturn),
    ActionName.CANCEL_RETURN: _by_number(c.CancelReturn),
    ActionName.RECEIVE_RETURN: lambda order, action, _: c.ReceiveReturn(
        order, number=action.number, restock=True, lines=_lines(action)
    ),
    ActionName.BUY_RETURN_LABEL: _by_number(c.RequestReturnLabel),
    ActionName.REFUND_RETURN: _settle_return("refund"),
    ActionName.EXCHANGE_RETURN: _settle_return("replace"),
    ActionName.CLOSE_RETURN: _settle_return("none"),
    ActionName.REFUND_REPLACEMENT: _resolve_replacement("refund"),
    ActionName.RESEND_REPLACEMENT: _resolve_replacement("replace"),
    ActionName.CLOSE_REPLACEMENT: _resolve_replacement("none"),
    ActionName.RETRY_STEP: _step(c.RetryStep),
    ActionName.COMPLETE_STEP: _step(c.CompleteStep),
    ActionName.SKIP_STEP: _step(c.SkipStep, note=NOTE),
    ActionName.COUNT_STOCK: lambda _, action, facts: c.CountStock(
        action.warehouse, decode_id(action.sku), facts.counted(action), packed_included=True, confirm=True
    ),
    ActionName.TRANSFER_STOCK: lambda _, action, _facts: c.TransferStock(
        action.warehouse, decode_id(action.sku), action.quantity, destination=action.destination, delivery="advised"
    ),
    ActionName.WRITE_OFF_STOCK: lambda _, action, _facts: c.AdjustStock(
        action.warehouse, decode_id(action.sku), -action.quantity, reason=NOTE
    ),
}
"""The command of each action that the clerk can take, from the order ID, the action and the facts."""
