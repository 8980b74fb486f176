"""Deciding about orders from a Python program, as `orderwright orders`, `parcels` and `payments` do from a shell.

    with OrderDesk.connect() as desk:
        desk.refund("SHOP-1", amount=500, reason="goodwill", key="ticket-17")

Every decision takes a `key` of your own: under the same one it is made once, so after an error it is safe to repeat it.
"""

from collections.abc import Mapping
from enum import StrEnum
from types import TracebackType
from typing import TYPE_CHECKING, Self, TypeVar
from uuid import uuid4

from orderwright.application.commands import handler, parcels, refunds
from orderwright.application.submission import parse_note
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime

E = TypeVar("E", bound=StrEnum)
Lines = Mapping[int, int]
"""Units by the number of their line; lines count from 1."""


class OrderDesk:
    """Use it in a `with` statement; it may be shared between threads.

    Each decision returns whether it changed anything: False if it was made before, or there was nothing to do. It raises `CommandRefused`
    if the rules forbid it, and `StoreUnavailable` if the database does not answer. `by` is kept with every event.
    """

    def __init__(self, runtime: "Runtime", *, by: str = "program") -> None:
        self._runtime = runtime
        self._handler = runtime.handler()
        self._by = by

    @classmethod
    def connect(cls, url: str | None = None, *, by: str = "program") -> Self:
        """To a database (`postgresql://`); without a URL, to that of the settings."""
        from orderwright.application.settings.model import load
        from orderwright.entrypoints.bootstrap import Runtime

        runtime = Runtime(load({"database_url": url})[0])
        try:
            return cls(runtime, by=by)
        except BaseException:
            runtime.close()
            raise

    def cancel(
        self, order_id: str, *, lines: Lines | None = None, reason: str = "customer", note: str = "", key: str = ""
    ) -> bool:
        """What is not handed over yet, or these units of it. False also if it is too late."""
        command = handler.cancel(_one_of(CancelReason, reason), parse_note(note), self._by, _units(lines))
        done = self._handler.on_order(
            _inside(order_id), command, command_id=_id("cancel", order_id, key), actor=self._by
        )
        return "CancellationRequested" in done.events

    def hold(self, order_id: str, *, reason: str = "OTHER", note: str = "", key: str = "") -> bool:
        """Stop everything before the hand-over."""
        command = handler.hold(_one_of(HoldReason, reason), parse_note(note), self._by)
        return self._changed(
            self._handler.on_order(_inside(order_id), command, command_id=_id("hold", order_id, key), actor=self._by)
        )

    def release(self, order_id: str, *, reason: str | None = None, note: str = "", key: str = "") -> bool:
        """One hold, or all."""
        command = handler.release(_one_of(HoldReason, reason) if reason else None, parse_note(note), self._by)
        return self._changed(
            self._handler.on_order(_inside(order_id), command, command_id=_id("release", order_id, key), actor=self._by)
        )

    def refund(  # noqa: PLR0913 - what a refund says
        self,
        order_id: str,
        *,
        lines: Lines | None = None,
        shipping: bool = False,
        amount: int | None = None,
        reason: str = "goodwill",
        note: str = "",
        key: str = "",
    ) -> bool:
        """Goods, the shipping, or an amount in minor units; of none of these, everything that was paid and is not refunded yet."""
        decision = refunds.refund(
            self._runtime.storage.safe(),
            lines=_units(lines),
            amount=amount,
            shipping=shipping,
            reason=_one_of(RefundReason, reason),
            note=parse_note(note),
            by=self._by,
        )
        return self._changed(
            self._handler.decide(_inside(order_id), decision, command_id=_id("refund", order_id, key), actor=self._by)
        )

    def shipped(
        self,
        order_id: str,
        parcel: int,
        *,
        tracking: str = "",
        carrier: str = "",
        lines: Lines | None = None,
        key: str = "",
    ) -> bool:
        """A parcel has left, or these units of it."""
        some = _units(lines)
        report = parcels.shipped(parcel, tracking=tracking, carrier=carrier, lines=some, by=self._by)
        return self._reported(order_id, parcel, report, _id("shipped", order_id, key))

    def short(self, order_id: str, parcel: int, lines: Lines, *, key: str = "") -> bool:
        """These units are not on the shelf."""
        report = parcels.short(parcel, _units(lines), by=self._by)
        return self._reported(order_id, parcel, report, _id("short", order_id, key))

    def close(self) -> None:
        self._runtime.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _reported(self, order_id: str, parcel: int, report: handler.Report, command_id: str) -> bool:
        done = self._handler.on_parcel(_inside(order_id), parcel, report, command_id=command_id, actor=self._by)
        return self._changed(done)

    @staticmethod
    def _changed(done: handler.CommandResult) -> bool:
        return bool(done.events)


def _units(lines: Lines | None) -> tuple[tuple[int, int], ...]:
    """None is everything. A list that came out empty is a mistake, and must not be taken for that."""
    if lines is not None and (not lines or min(lines.values()) < 1):
        raise CommandRefused("name one unit or more of each line; without lines it is everything", field="lines")
    return tuple((lines or {}).items())


def _one_of(kind: type[E], value: str) -> E:
    try:
        return kind(value)
    except ValueError:
        raise CommandRefused(f"must be one of {', '.join(kind)}", field="reason") from None


def _inside(order_id: str) -> str:
    return keys.encode_id(keys.checked(order_id, "order_id"))


def _id(what: str, order_id: str, key: str) -> str:
    """The command line makes the same of the same key."""
    return f"{what}:{_inside(order_id)}:{key}" if key else f"program:{uuid4()}"
