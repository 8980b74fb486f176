"""The result of a command: its status and its effect on money and goods."""

from collections.abc import Iterable, Iterator
from dataclasses import MISSING, dataclass, field, fields
from datetime import date
from enum import StrEnum
from itertools import islice
from typing import Any

from orderwright.domain.errors import CommandRefused
from orderwright.domain.public_model import PublicModel, SchemaHandler, object_schema
from orderwright.domain.text import Part, Text, TextValue, Wording, join, plural
from orderwright.domain.values import Money, Units

SUMMARY_LINES = 10
CAPTURE = Wording("capture ", "charge ")


class Status(StrEnum):
    """How a command ended, or would end in a dry run."""

    APPLIED = "applied"
    DUPLICATE = "duplicate"
    NO_CHANGE = "no_change"
    TOO_LATE = "too_late"


class KeyConflict(CommandRefused):
    """The idempotency key was already used for a different request."""

    code = "idempotency_key_reused"


class ConfirmationRequired(CommandRefused):
    """The request may be a mistake. Nothing was written. To apply it anyway, send it again with `confirm`."""

    code = "confirmation_required"

    def __init__(self, reason: str, *, field: str | None = None, doubt: str = "") -> None:
        super().__init__(reason, field=field)
        self.doubt = doubt or reason


class EffectChanged(CommandRefused):
    """The action no longer has the effect that its dry run showed. Nothing was written."""

    def __init__(self) -> None:
        super().__init__("the effect has changed since the preview; review it again")


class OrderChanged(CommandRefused):
    """The request was prepared on an older state of the order. Nothing was written."""

    code = "order_changed"


class TooLate(CommandRefused):
    """The goods have shipped. The handler turns this error into the status `too_late`."""

    code = "too_late"

    def __iter__(self) -> Iterator[tuple[str, str | None]]:
        """Yield the JSON fields of `CommandResult.refusal`, as a `PublicStruct` does."""
        return iter({"code": self.code, "reason": self.reason}.items())

    @classmethod
    def __get_pydantic_core_schema__(cls, _source: object, handler: SchemaHandler) -> dict[str, Any]:
        schema = handler.generate_schema(dict[str, str])
        return object_schema(cls, schema, lambda values: cls(str(values.get("reason", ""))), dict)


class _Summary(PublicModel):
    """A value that formats as a summary. A format specification (`times`) replaces the `x` in `2 x CUP`."""

    __slots__ = ()

    def __str__(self) -> str:
        return str(self._summary("x"))

    def __format__(self, times: str) -> str:
        return str(self._summary(times or "x"))

    def _summary(self, times: str) -> str:
        raise NotImplementedError


def effect_text(effect: _Summary, times: str) -> str:
    """Return the summary of an effect or of one of its changes, with its amounts and days as values."""
    return effect._summary(times)  # noqa: SLF001


@dataclass(frozen=True, slots=True)
class StockChange(_Summary):
    """Units added to (positive) or removed from (negative) the stock on hand.

    `destination` is set if the units are sent in a transfer, or return from a cancelled one. `is_sale` is true for those
    of a consumed reservation.
    """

    warehouse: str
    sku: str
    quantity: int
    destination: str = ""
    is_sale: bool = False

    def _summary(self, times: str) -> str:
        units = f"{abs(self.quantity)} {times} {self.sku}"
        if self.is_sale:
            return f"sell {units} at {self.warehouse}"
        if not self.destination:
            return f"{'add' if self.quantity > 0 else 'write off'} {units} at {self.warehouse}"
        if self.quantity > 0:
            return f"take back {units} at {self.warehouse}"
        return f"transfer {units} from {self.warehouse} to {self.destination}"


@dataclass(frozen=True, slots=True, kw_only=True)
class IncomingChange(_Summary):
    """The units of an inbound delivery that are still expected after a command."""

    warehouse: str
    sku: str
    delivery: str
    outstanding: int
    expected_on: date | None

    def _summary(self, times: str) -> str:
        units = f"{self.outstanding} {times}" if self.outstanding else "no more"
        day = Text(" on ", self.expected_on) if self.expected_on else ""
        return Text(f"expect {units} {self.sku} at {self.warehouse}", day, f" in delivery {self.delivery}")


@dataclass(frozen=True, slots=True, kw_only=True)
class AddedLine(PublicModel):
    """A line that an edit appends. `amount` is the price of all its units after tax and discounts, in minor units."""

    number: int
    sku: str
    quantity: int
    amount: int
    digital: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Effect(_Summary):
    """The money and goods that a command affects. Workers call the payment gateway after the command returns."""

    units: tuple[Units, ...] = ()
    """The units cancelled, refunded, shipped, returned or reported missing."""
    refunded: Money | None = None
    refund_condition: str = ""
    """When or how the refund will be sent, such as "if the dispute is won". Empty if a worker sends it immediately."""
    released: Money | None = None
    """The authorized amount that is voided because of a cancellation."""
    reduced: Money | None = None
    """The amount by which a cancellation lowers the total, if that money was not yet authorized or paid."""
    captured: Money | None = None
    deferred: Money | None = None
    """An amount that is captured later, because the payment allows only one capture."""
    charged: Money | None = None
    """The amount that the workers try to collect once the order has no hold."""
    prepaid: Money | None = None
    """The amount already paid for the goods to ship, at checkout or directly at the payment provider."""
    unpaid: Money | None = None
    """The value of goods that ship although the customer got the money back (a chargeback or an external refund)."""
    disputed: Money | None = None
    settled: Money | None = None
    """An unpaid or owed amount recorded as paid elsewhere or written off."""
    withdrawn: Money | None = None
    """An amount that will no longer be refunded."""
    owed: Money | None = None
    """The amount that staff or the storefront must repay, as after a failed refund or a gift card payment."""
    stock: tuple[StockChange, ...] = ()
    other_orders: tuple[str, ...] = ()
    """The IDs of the orders that go through stock allocation again because they gain or lose stock."""
    parcel: int | None = None
    refund_number: int | None = None
    return_number: int | None = None
    replacement_id: str | None = None
    """The ID of the linked order that an exchange or a reshipment creates."""
    unbilled: bool = False
    """True if units shipped after their cancellation or twice, so the customer is not charged for them."""
    added: tuple[AddedLine, ...] = ()
    """The lines that an edit appends."""
    total: Money | None = None
    """The order's total after an edit."""
    surcharge: Money | None = None
    """The amount that an edit charges to its own payment token."""
    out_of_stock: tuple[Units, ...] = ()
    """The added units that no warehouse has. The order's shipping policy applies to them."""
    changed_parcels: tuple[int, ...] = ()
    """The parcels from which an edit removes units, or in which it completes a bundle."""
    revision: int | None = None
    """The revision of the order on which an edit is based."""
    incoming: tuple[IncomingChange, ...] = ()
    still_to_pay: Money | None = field(default=None, compare=False)
    """What the customer has to pay after a refund of money that has not arrived, or its withdrawal. It can be zero."""
    reversed: Money | None = None
    """A recorded payment that no longer counts as received."""
    kept: Money | None = None
    """An excess, or the rest of a debt, that the shop keeps instead of repaying it."""
    reserved: tuple[StockChange, ...] = ()
    """The units that a reservation gains (positive) or frees (negative). They stay on hand."""

    def __repr__(self) -> str:
        return _repr_without_defaults(self)

    def _summary(self, times: str) -> str:
        """Summarize the effect, for example `1 x CUP, release EUR 9.95`."""
        instead = Text(" instead of ", self.withdrawn) if self.withdrawn else ""
        amounts: list[tuple[Part, Money | None, str]] = [
            ("refund ", self.refunded, Text(instead, f" {self.refund_condition}".rstrip())),
            ("release ", self.released, ""),
            ("reduce the total by ", self.reduced, ""),
            (CAPTURE, self.captured, ""),
            (CAPTURE, self.deferred, " later (with the last parcel, or before the authorization expires)"),
            ("try to charge ", self.charged, ""),
            ("use ", self.prepaid, " already paid"),
            ("ship goods worth ", self.unpaid, " unpaid (refunded or charged back)"),
            ("risk ", self.disputed, " in an open dispute"),
            ("settle ", None if self.total else self.settled, ""),
            ("add ", self.settled if self.total else None, " to what the customer pays outside the gateway"),
            ("withdraw ", None if self.refunded else self.withdrawn, ""),
            ("owe the customer ", self.owed, ""),
            ("charge ", self.surcharge, " to the new payment"),
            ("reverse a payment of ", self.reversed, ""),
            ("keep ", self.kept, ""),
            ("leave ", self.still_to_pay, " to pay"),
        ]
        parts = [f"{units.quantity} {times} {units.sku}" for units in self.units[:SUMMARY_LINES]]
        if len(self.units) > SUMMARY_LINES:
            parts.append(f"{len(self.units) - SUMMARY_LINES} more lines")
        if self.total:
            parts = self._edit_parts(parts, self.total, times)
        parts += [Text(before, amount, after) for before, amount, after in amounts if amount]
        if self.replacement_id:
            parts.append(f"create order {self.replacement_id} at no extra charge")
        parts += self._stock_parts(times)
        for change in self.reserved:
            verb = "reserve" if change.quantity > 0 else "free"
            parts.append(f"{verb} {abs(change.quantity)} {times} {change.sku} at {change.warehouse}")
        if count := len(self.other_orders):
            parts.append(f"replan {count} order{'s' if count > 1 else ''}")
        if self.unbilled:
            parts.append("cancelled or duplicate units not charged")
        return join(", ", parts)

    def _stock_parts(self, times: str) -> list[str]:
        parts = [effect_text(change, times) for change in self.stock[:SUMMARY_LINES]]
        if rest := self.stock[SUMMARY_LINES:]:
            total = sum(change.quantity for change in rest)
            removal = "transfer" if all(change.destination for change in rest) else "write off"
            verb = "add" if total > 0 else "sell" if rest[0].is_sale else removal
            parts.append(Text(f"{verb} ", plural(abs(total)), " of ", plural(len(rest), "more SKU")))
        parts += [effect_text(change, times) for change in self.incoming[:SUMMARY_LINES]]
        if more := self.incoming[SUMMARY_LINES:]:
            outstanding = sum(change.outstanding for change in more)
            parts.append(Text("expect ", plural(outstanding), " of ", plural(len(more), "more SKU")))
        return parts

    def _edit_parts(self, removed: list[str], total: Money, times: str) -> list[str]:
        parts = [f"remove {text}" for text in removed]
        for line in self.added:
            price = Money(amount=line.amount, currency=total.currency)
            kind = " (digital, not shipped)" if line.digital else ""
            parts.append(Text(f"add {line.quantity} {times} {line.sku}{kind} for ", price, f" as line {line.number}"))
        parts += [f"{units.quantity} {times} {units.sku} out of stock" for units in self.out_of_stock]
        parts += [f"repack parcel {number}" for number in self.changed_parcels]
        return [*parts, f"based on revision {self.revision}", Text("new total ", total)]


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult(PublicModel):
    """The result of a command.

    `effect` is set if the status is `applied`. `Client` also sets it for `duplicate`. Otherwise it is empty.
    """

    status: Status
    effect: Effect = field(default_factory=Effect)
    events: tuple[str, ...] = ()
    """The names of the appended events."""
    awaited: tuple[str, ...] = ()
    """The idempotency keys of the external calls that must finish before a pending cancellation can complete."""
    refusal: TooLate | None = field(default=None, compare=False)
    """Why the status is `too_late`, such as a closed order. None if the rejection was stored as an event."""
    notice: str = field(default="", compare=False)
    """Text for people about what the command did not do, such as a hold that remains or a note that was not stored."""
    values: tuple[TextValue, ...] = field(default=(), compare=False)
    """The SKUs, amounts and times in `notice`."""
    uncompared: bool = field(default=False, compare=False)
    """True if the key was used before, but possibly with other data. Check the order if that matters."""

    @property
    def applied(self) -> bool:
        """Whether the command took effect."""
        return self.status is Status.APPLIED

    def __bool__(self) -> bool:
        return self.applied

    def __repr__(self) -> str:
        return _repr_without_defaults(self)


def refuse_doubts(doubts: Iterable[str], effect: Effect, reviewed: str = "") -> None:
    """Raise `ConfirmationRequired` if a request with this effect has a doubt, other than the `reviewed` one."""
    doubt = join("; ", islice(filter(None, doubts), SUMMARY_LINES))
    if doubt and doubt != reviewed:
        summary = effect_text(effect, "x")
        outcome = Text(" (if confirmed: ", summary, ")") if summary else ""
        raise ConfirmationRequired(Text(doubt, outcome), field="confirm", doubt=doubt)


def require_effect(effect: Effect, expected: Effect | None) -> None:
    """Raise `EffectChanged` if the caller expects another effect."""
    if expected is not None and effect != expected:
        raise EffectChanged


def _repr_without_defaults(value: Effect | CommandResult) -> str:
    filled = []
    for item in fields(value):
        default = item.default if item.default_factory is MISSING else item.default_factory()
        if getattr(value, item.name) != default:
            filled.append(f"{item.name}={getattr(value, item.name)!r}")
    return f"{type(value).__name__}({', '.join(filled)})"
