"""An entry of the needs-attention list, the actions that it recommends, and the CLI command of each action.

Each subject finds its own entries in its `attention.py`.

An item's actions are alternatives, with the recommended one first. An action with a condition applies only if that
condition is true, and then takes precedence over the actions without one and over later conditions. The `attention`
read model stores actions, so they contain no personal data.
"""

import shlex
from enum import StrEnum, auto

from msgspec import Struct

from orderwright.domain.id_encoding import decode_id, shell_quote_id
from orderwright.domain.process.core.events import Debt
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.returns import EarlierRefunds
from orderwright.domain.stored_text import stored_text
from orderwright.domain.values import Money, Units, major_units


class ActionName(StrEnum):
    """What an operator does. `_COMMANDS` shows the arguments of each action."""

    SHOW_ORDER = auto()
    DISMISS = auto()
    SETTLE = auto()
    RELEASE_HOLD = auto()
    CANCEL_ORDER = auto()
    CHANGE_ADDRESS = auto()
    SWAP_SKU = auto()
    REPEAT_EDIT = auto()
    ACCEPT_SHOP_LINES = auto()
    CONFIRM_GOODS_LEFT = auto()
    CHANGE_PAYMENT_METHOD = auto()
    CHARGE_AGAIN = auto()
    RECORD_PAID_ELSEWHERE = auto()
    WRITE_OFF_PAYMENT = auto()
    REFUND_AMOUNT = auto()
    REFUND_ALL = auto()
    WITHDRAW_REFUND = auto()
    DECIDE_REFUND = auto()
    REVIEW_FAILED_REFUNDS = auto()
    REPORT_SHIPPED = auto()
    SHIP_PARCEL = auto()
    MARK_READY = auto()
    MARK_COLLECTED = auto()
    UNPACK_PARCEL = auto()
    SET_PARCEL_DETAILS = auto()
    RECORD_DELIVERED = auto()
    RECORD_LOST = auto()
    RECORD_RETURNED = auto()
    RESHIP_PARCEL = auto()
    REFUND_PARCEL = auto()
    CLOSE_PARCEL = auto()
    RESTOCK_PARCEL = auto()
    RETURN_UNBILLED = auto()
    APPROVE_RETURN = auto()
    REJECT_RETURN = auto()
    CANCEL_RETURN = auto()
    RECEIVE_RETURN = auto()
    BUY_RETURN_LABEL = auto()
    REFUND_RETURN = auto()
    EXCHANGE_RETURN = auto()
    CLOSE_RETURN = auto()
    REFUND_REPLACEMENT = auto()
    RESEND_REPLACEMENT = auto()
    CLOSE_REPLACEMENT = auto()
    RETRY_STEP = auto()
    COMPLETE_STEP = auto()
    SKIP_STEP = auto()
    COUNT_STOCK = auto()
    WRITE_OFF_STOCK = auto()
    RECEIVE_STOCK = auto()
    EXPECT_STOCK = auto()
    TRANSFER_STOCK = auto()
    SHOW_DELIVERY = auto()
    RECEIVE_DELIVERY = auto()
    MOVE_DELIVERY = auto()
    CANCEL_DELIVERY = auto()
    CANCEL_LOST_TRANSFER = auto()
    CANCEL_RETURNED_TRANSFER = auto()
    SHOW_DEAD_LETTER = auto()
    RESTORE_DEAD_LETTER = auto()
    SHOW_BREAKER = auto()
    END_BREAKER_OVERRIDE = auto()
    CHECK_SHOP = auto()
    SYNC_SHOP = auto()
    DISCONNECT_SHOP = auto()
    OPEN_IN_SHOP = auto()
    IMPORT_SHOP_ORDER = auto()
    IGNORE_SHOP_ORDER = auto()
    RESTOCK_SHOP_ORDER = auto()
    RUN_DOCTOR = auto()


class Condition(StrEnum):
    """A fact that only a person can establish."""

    PARCEL_LEFT = auto()
    PARCEL_ARRIVED = auto()
    PARCEL_IS_LOST = auto()
    PARCEL_CAME_BACK = auto()
    PARCEL_LACKED_UNITS = auto()
    STOCK_IS_WRONG = auto()
    SHIP_REGARDLESS = auto()
    UNRELATED_REFUND = auto()
    CANCELLED_AFTER_BACKUP = auto()
    EDITED_AFTER_BACKUP = auto()
    REFUND_WAS_PAID = auto()
    PAID_ELSEWHERE = auto()
    GOODS_ARE_BACK = auto()
    UNRELATED_REFUND_AND_GOODS_BACK = auto()
    ORIGINAL_ARRIVED = auto()
    DIFFERENCE_IS_PAID = auto()
    NOT_PAID = auto()

    @property
    def clause(self) -> str:
        """The words that follow "if"."""
        return _CLAUSES[self]


class Action(Struct, frozen=True, omit_defaults=True):
    """An action and its arguments. The order ID and the SKUs are encoded.

    - `item`: the key of the item to dismiss or settle, or of a custom step's run, or a shop's own ID of an order.
    - `number`: the number of a return, a refund, a dead letter or an edit.
    - `service`: the name of a circuit breaker or of a connected shop.
    - `hold`: the hold's name. `reason` is that of a refund, of a parcel claim, or of a hold that it identifies.
      To accept a shop's lines, it says whether their higher price is `paid` or `waived`.
    - `amount`: what to refund or record as paid. To dismiss or settle, it is what the operator must first pay back.
    - `units`: the goods to refund or reship. A report of a shipment takes the units that really left instead.
    - `needs_tracking`: the parcel has no label, so a report of its shipment needs a tracking number.
    - `shipping`, `order_fees`: a refund of goods includes these charges.
    - `destination`: the warehouse that receives a transfer from `warehouse`.
    - `then_dismiss`: the item stays listed after this action, until the operator dismisses it.
    """

    name: ActionName
    order_id: str = ""
    item: str = ""
    parcel: int = 0
    number: int = 0
    step: str = ""
    hold: str = ""
    reason: str = ""
    amount: Money | None = None
    units: tuple[Units, ...] = ()
    earlier_refunds: EarlierRefunds | None = None
    warehouse: str = ""
    sku: str = ""
    quantity: int = 0
    delivery: str = ""
    service: str = ""
    needs_tracking: bool = False
    restock: bool = False
    when: Condition | None = None
    then_dismiss: bool = False
    shipping: bool = False
    order_fees: bool = False
    destination: str = ""

    @property
    def stops_refund(self) -> bool:
        """Whether the action settles a debt that a shop connector is refunding, so that it sends no refund."""
        return self.name is ActionName.SETTLE and self.when is Condition.REFUND_WAS_PAID

    @property
    def command(self) -> str:
        """The CLI command. The operator replaces `...` and the words in capital letters."""
        arguments = {
            "order": shell_quote_id(self.order_id),
            "order_filter": f"order={self.order_id}",
            "item": shlex.quote(self.item),
            "parcel": self.parcel,
            "parcel_option": f"--parcel {self.parcel}" if self.parcel else "",
            "number": self.number,
            "step": self.step,
            "hold": f"--reason {self.reason}" if self.reason else f"--name {self.hold}",
            "reason": self.reason,
            "problem": f"--problem {self.reason}" if self.reason else "",
            "amount": f"--amount {major_units(self.amount.amount, self.amount.currency)}" if self.amount else "",
            "lines": " ".join(f"--line {units.line}:{units.quantity}" for units in self.units),
            "earlier": f"--earlier-refunds {self.earlier_refunds}" if self.earlier_refunds else "",
            "tracking": "--tracking NUMBER" if self.needs_tracking else "",
            "shipping": "--shipping" if self.shipping else "",
            "fees": "--order-fees" if self.order_fees else "",
            "restock": "--restock" if self.restock else "",
            "warehouse": self.warehouse or "WAREHOUSE",
            "destination": self.destination,
            "sku": shell_quote_id(self.sku),
            "quantity": self.quantity,
            "delivery": shlex.quote(self.delivery),
            "service": self.service,
        }
        words = [word.format_map(arguments) for word in _COMMANDS[self.name].split()]
        return " ".join(["orderwright", *filter(None, words)])


Advice = tuple[str, tuple[Action, ...]]
"""The next step in words, and as actions."""

NEEDS_PERSONAL_DATA = frozenset(
    {ActionName.CHARGE_AGAIN, ActionName.CHANGE_PAYMENT_METHOD, ActionName.CHANGE_ADDRESS, ActionName.BUY_RETURN_LABEL}
    | {ActionName.RESHIP_PARCEL, ActionName.EXCHANGE_RETURN, ActionName.RESEND_REPLACEMENT}
)


class Kind(StrEnum):
    """The kinds of problem. The last twelve come from the projections, stock, clock, shops, jobs and breakers."""

    MONEY_OWED = "money_owed"
    UNPAID = "unpaid"
    SHIPPED_AFTER_CANCEL = "shipped_after_cancel"
    PARCEL_CHECK = "parcel_check"
    STOCK_CHECK = "stock_check"
    SHORTFALL = "shortfall"
    DISPUTE = "dispute"
    PAYMENT_CHECK = "payment_check"
    UNDELIVERED = "undelivered"
    VOIDED_LABEL = "voided_label"
    LABEL_FILE = "label_file"
    SHOP_CHANGE = "shop_change"
    RETURN = "return"
    RETURN_LABEL = "return_label"
    EDIT = "edit"
    CUSTOM_STEP = "custom_step"
    PROVIDER_CHANGE = "provider_change"
    HOLD = "hold"
    FAILED_EMAIL = "failed_email"
    INTERNAL_ERROR = "internal_error"
    DAMAGED_ORDER = "damaged_order"
    UNKNOWN_SKU = "unknown_sku"
    TRANSFER_NEEDED = "transfer_needed"
    OVERDUE_DELIVERY = "overdue_delivery"
    LATE_PARCEL = "late_parcel"
    OVERDUE_PARCEL = "overdue_parcel"
    SHOP_SYNC = "shop_sync"
    DEAD_LETTER = "dead_letter"
    DISCARDED = "discarded"
    STALLED = "stalled"
    MISSING_CODE = "missing_code"
    BREAKER = "breaker"

    @property
    def label(self) -> str:
        return _LABELS.get(self) or self.replace("_", " ").capitalize()


class Item(Struct, frozen=True, kw_only=True):
    """One problem of an order. The texts carry their values (see `Text`), and contain no personal data.

    `key` identifies the occurrence within the order. Dismissals store it, so its format must never change. `tag` is the
    short form for order lists. `action` is the next step in words, and `actions` are the ways to take it. For money
    owed, `debt` is its source, or the number of the failed refund.
    """

    kind: Kind
    key: str
    tag: str
    problem: str
    action: str
    actions: tuple[Action, ...]
    amount: Money | None = None
    debt: Debt | int | None = None

    @property
    def command(self) -> str:
        """The CLI command of the recommended action."""
        return self.actions[0].command

    @property
    def dismissible(self) -> bool:
        """Whether an operator may dismiss the item instead of resolving it."""
        return any(action.name is ActionName.DISMISS for action in self.actions)

    @property
    def is_refund_in_progress(self) -> bool:
        """Whether a shop connector is paying this debt, so that staff have nothing to do."""
        return any(action.stops_refund for action in self.actions)


def after_erasure(order_id: str, words: str, actions: tuple[Action, ...]) -> Advice:
    """Omit the actions that need the customer's payment token or address, and say why. `words` must not name them."""
    possible = tuple(action for action in actions if action.name not in NEEDS_PERSONAL_DATA)
    if possible == actions:
        return words, actions
    words += " The customer's data was erased, so you can no longer charge the customer, ship goods or buy a label."
    return words, possible or (Action(ActionName.SHOW_ORDER, order_id),)


def stored_order_text(view: OrderView, sentence: str) -> str:
    """Restore the values of a sentence that one of the order's events stores."""
    return stored_text(sentence, (decode_id(line.sku) for line in view.placed.lines_by_number().values()))


def dismiss_action(view: OrderView, key: str) -> Action:
    return Action(ActionName.DISMISS, view.order_id, item=key)


_CLAUSES = {
    Condition.PARCEL_LEFT: "the goods have left",
    Condition.PARCEL_ARRIVED: "the customer has the parcel",
    Condition.PARCEL_IS_LOST: "the parcel is lost",
    Condition.PARCEL_CAME_BACK: "the parcel came back",
    Condition.PARCEL_LACKED_UNITS: "the parcel lacked the units",
    Condition.STOCK_IS_WRONG: "the recorded stock is wrong",
    Condition.SHIP_REGARDLESS: "the goods must ship regardless",
    Condition.UNRELATED_REFUND: "the money that the customer already got back was for something else",
    Condition.CANCELLED_AFTER_BACKUP: "the order was cancelled after the backup",
    Condition.EDITED_AFTER_BACKUP: "the order lacks an edit that was made after the backup",
    Condition.PAID_ELSEWHERE: "the customer has paid that amount another way",
    Condition.NOT_PAID: "the customer has not paid",
    Condition.DIFFERENCE_IS_PAID: "the customer has paid the difference, or pays it with the rest",
    Condition.REFUND_WAS_PAID: "the customer already got this refund",
    Condition.ORIGINAL_ARRIVED: "the lost goods have reached the customer after all",
    Condition.GOODS_ARE_BACK: "the goods are back and sellable, and no count or adjustment has added them to the stock",
    Condition.UNRELATED_REFUND_AND_GOODS_BACK: "the earlier refund was for something else, and you can restock the goods",
}
_COMMANDS = {
    ActionName.SHOW_ORDER: "orders show {order}",
    ActionName.DISMISS: "attention dismiss {order} {item} --reason ...",
    ActionName.SETTLE: "attention settle {order} {item} --reason ...",
    ActionName.RELEASE_HOLD: "orders release {order} {hold}",
    ActionName.CANCEL_ORDER: "orders cancel {order} --reason other",
    ActionName.CHANGE_ADDRESS: "orders change {order} --ship-to FILE",
    ActionName.SWAP_SKU: "orders edit {order} --swap LINE:SKU",
    ActionName.REPEAT_EDIT: "orders edit {order} ...",
    ActionName.ACCEPT_SHOP_LINES: "shops accept {order} {item} --difference {reason}",
    ActionName.CONFIRM_GOODS_LEFT: "shops shipped {order}",
    ActionName.CHANGE_PAYMENT_METHOD: "orders change {order} --payment-token-file FILE",
    ActionName.CHARGE_AGAIN: "orders collect {order} --how again",
    ActionName.RECORD_PAID_ELSEWHERE: "orders collect {order} --how elsewhere {amount}",
    ActionName.WRITE_OFF_PAYMENT: "orders collect {order} --how written-off",
    ActionName.REFUND_AMOUNT: "payments refund {order} {amount}",
    ActionName.REFUND_ALL: "payments refund {order} --all",
    ActionName.WITHDRAW_REFUND: "payments withdraw {order} {number}",
    ActionName.DECIDE_REFUND: "payments decide {order} {item} {earlier}",
    ActionName.REVIEW_FAILED_REFUNDS: "dlq list {order_filter} step=refund",
    ActionName.REPORT_SHIPPED: "parcels shipped {order} {parcel_option} --line LINE:QUANTITY {tracking} --yes",
    ActionName.SHIP_PARCEL: "parcels shipped {order} {parcel_option} {tracking}",
    ActionName.MARK_READY: "parcels ready {order} {parcel_option}",
    ActionName.MARK_COLLECTED: "parcels collected {order} {parcel_option}",
    ActionName.UNPACK_PARCEL: "parcels unpack {order} {parcel_option}",
    ActionName.SET_PARCEL_DETAILS: "parcels set-details {order} {parcel_option} --weight-g GRAMS",
    ActionName.RECORD_DELIVERED: "orders parcel {order} {parcel} delivered",
    ActionName.RECORD_LOST: "orders parcel {order} {parcel} lost",
    ActionName.RECORD_RETURNED: "orders parcel {order} {parcel} returned",
    ActionName.RESHIP_PARCEL: "parcels reship {order} {parcel_option} {problem} {lines} {earlier} {restock}",
    ActionName.REFUND_PARCEL: (
        "parcels refund {order} {parcel_option} {problem} {lines} {shipping} {fees} {earlier} {restock}"
    ),
    ActionName.CLOSE_PARCEL: "parcels close {order} {parcel_option} {lines} {restock}",
    ActionName.RESTOCK_PARCEL: "parcels close {order} {parcel_option} --problem returned --restock",
    ActionName.RETURN_UNBILLED: "returns create {order} --all --unbilled",
    ActionName.APPROVE_RETURN: "returns approve {order} {number}",
    ActionName.REJECT_RETURN: "returns reject {order} {number}",
    ActionName.CANCEL_RETURN: "returns cancel {order} {number}",
    ActionName.RECEIVE_RETURN: "returns receive {order} {number} {lines} --restock",
    ActionName.BUY_RETURN_LABEL: "returns buy-label {order} {number}",
    ActionName.REFUND_RETURN: "returns settle {order} {number} --refund {earlier}",
    ActionName.EXCHANGE_RETURN: "returns settle {order} {number} --exchange {earlier}",
    ActionName.CLOSE_RETURN: "returns settle {order} {number} --no-refund",
    ActionName.REFUND_REPLACEMENT: "returns resolve-cancelled {order} --refund {shipping} {fees} {earlier}",
    ActionName.RESEND_REPLACEMENT: "returns resolve-cancelled {order} --exchange {earlier}",
    ActionName.CLOSE_REPLACEMENT: "returns resolve-cancelled {order} --no-refund",
    ActionName.RETRY_STEP: "steps retry {order} {step} {parcel_option}",
    ActionName.COMPLETE_STEP: "steps complete {order} {step} {parcel_option}",
    ActionName.SKIP_STEP: "steps skip {order} {step} {parcel_option} --reason ...",
    ActionName.COUNT_STOCK: "stock count {warehouse} {sku} QUANTITY",
    ActionName.WRITE_OFF_STOCK: "stock adjust {warehouse} {sku} -{quantity} --reason ...",
    ActionName.RECEIVE_STOCK: "stock receive {warehouse} {sku} QUANTITY --delivery ID",
    ActionName.EXPECT_STOCK: "stock expect {warehouse} {sku} QUANTITY --delivery ID",
    ActionName.TRANSFER_STOCK: "stock transfer {warehouse} {destination} {sku} {quantity} --delivery ID",
    ActionName.SHOW_DELIVERY: "stock incoming --delivery {delivery}",
    ActionName.RECEIVE_DELIVERY: "stock receive {warehouse} SKU QUANTITY --delivery {delivery}",
    ActionName.MOVE_DELIVERY: "stock expect --delivery {delivery} --date DATE",
    ActionName.CANCEL_DELIVERY: "stock cancel-incoming --delivery {delivery}",
    ActionName.CANCEL_LOST_TRANSFER: "stock cancel-incoming --delivery {delivery} --lost",
    ActionName.CANCEL_RETURNED_TRANSFER: "stock cancel-incoming --delivery {delivery} --returned",
    ActionName.SHOW_DEAD_LETTER: "dlq show {number}",
    ActionName.RESTORE_DEAD_LETTER: "dlq restore {number} --reason ...",
    ActionName.SHOW_BREAKER: "breakers history {service}",
    ActionName.END_BREAKER_OVERRIDE: "breakers auto {service} --reason ...",
    ActionName.CHECK_SHOP: "shops check {service}",
    ActionName.SYNC_SHOP: "shops sync {service}",
    ActionName.DISCONNECT_SHOP: "shops disconnect {service}",
    ActionName.OPEN_IN_SHOP: "orders show {order}",
    ActionName.IMPORT_SHOP_ORDER: "shops import {service} {item}",
    ActionName.IGNORE_SHOP_ORDER: "shops ignore {service} {item}",
    ActionName.RESTOCK_SHOP_ORDER: "shops restock {service} {item}",
    ActionName.RUN_DOCTOR: "doctor",
}


_LABELS = {
    Kind.UNPAID: "Shipped, not paid",
    Kind.SHIPPED_AFTER_CANCEL: "Shipped after cancellation",
    Kind.UNDELIVERED: "Lost or returned",
    Kind.SHOP_CHANGE: "Changed in the shop",
    Kind.SHOP_SYNC: "Not synchronized",
    Kind.EDIT: "Edit not applied",
    Kind.PROVIDER_CHANGE: "Provider changed",
    Kind.HOLD: "On hold",
    Kind.DAMAGED_ORDER: "Damaged data",
    Kind.UNKNOWN_SKU: "Not stocked",
    Kind.DISCARDED: "Discarded dead letter",
    Kind.BREAKER: "Circuit breaker",
}
