"""Run order and stock commands from a Python program.

    with OrderDesk.connect() as desk:
        desk.refund("SHOP-1", amount=500, reason="goodwill", key="ticket-17")

Every command accepts an idempotency `key`, which makes it safe to retry after an error.
"""

from types import TracebackType
from typing import TYPE_CHECKING, Self

from orderwright.application.commands.command import Command
from orderwright.application.commands.orders import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.commands.parcels import ReportShortPick, ShipParcel
from orderwright.application.commands.payments import RefundOrder
from orderwright.application.commands.result import CommandResult
from orderwright.application.commands.validation import Lines, one_of
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime


class OrderDesk:
    """A thread-safe command client. Use it in a `with` statement. `by` is the actor in events and the audit log.

    `execute` returns a typed result. The other methods are shortcuts that return whether the command was applied.
    All raise `CommandRefused` if a rule forbids the command, and `StoreUnavailable` if the database does not respond.
    """

    def __init__(self, runtime: "Runtime", *, by: str = "program") -> None:
        self._runtime = runtime
        self._handler = runtime.handler()
        self._by = by

    @classmethod
    def connect(cls, url: str | None = None, *, by: str = "program") -> Self:
        """Connect to a `postgresql://` URL, or to the database in the settings."""
        from orderwright.application.settings.model import load
        from orderwright.entrypoints.bootstrap import Runtime

        runtime = Runtime(load({"database_url": url})[0])
        try:
            return cls(runtime, by=by)
        except BaseException:
            runtime.close()
            raise

    def execute(self, command: Command, *, key: str = "", dry_run: bool = False) -> CommandResult:
        """Run a command from `orderwright.commands` and return its status and effect.

        With `dry_run`, nothing is written. Raises `KeyConflict` if `key` was used for a different request.
        """
        return self._handler.execute(command, actor=self._by, key=str(key or ""), dry_run=dry_run)

    def cancel(
        self, order_id: str, *, lines: Lines | None = None, reason: str = "customer", note: str = "", key: str = ""
    ) -> bool:
        """Cancel all unshipped units, or those in `lines`. Use `execute` to tell "too late" from a duplicate."""
        result = self.execute(
            CancelOrder(order_id, lines=lines, reason=one_of(CancelReason, reason), note=note), key=key
        )
        if result.refusal:
            raise result.refusal
        return result.applied

    def hold(self, order_id: str, *, reason: str = "OTHER", note: str = "", key: str = "") -> bool:
        """Stop the order from shipping until the hold is released."""
        command = HoldOrder(order_id, reason=one_of(HoldReason, reason), note=note)
        return self.execute(command, key=key).applied

    def release(self, order_id: str, *, reason: str | None = None, note: str = "", key: str = "") -> bool:
        """Release the hold with this reason, or all holds."""
        command = ReleaseOrder(order_id, reason=one_of(HoldReason, reason) if reason else None, note=note)
        return self.execute(command, key=key).applied

    def refund(  # noqa: PLR0913 - public signature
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
        """Refund units, the shipping, or an amount in minor units. With none of them, refund all that is left."""
        command = RefundOrder(
            order_id, lines=lines, shipping=shipping, amount=amount, reason=one_of(RefundReason, reason), note=note
        )
        return self.execute(command, key=key).applied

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
        """Report that a parcel has shipped, or only the units in `lines`."""
        command = ShipParcel(order_id, parcel=parcel, tracking=tracking, carrier=carrier, lines=lines)
        return self.execute(command, key=key).applied

    def short(self, order_id: str, parcel: int, lines: Lines, *, key: str = "") -> bool:
        """Report units of a parcel as missing from the shelf."""
        command = ReportShortPick(order_id, parcel=parcel, lines=lines)
        return self.execute(command, key=key).applied

    def close(self) -> None:
        self._runtime.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
