"""`OrderDesk` lets a Python program change orders and stock, for example to issue a refund.

    with OrderDesk.connect() as desk:
        desk.refund("SHOP-1", amount=500, reason="goodwill", key="ticket-17")

Every command accepts an idempotency `key`. After an error, you can safely retry the command with the same key.
"""

from types import TracebackType
from typing import TYPE_CHECKING, Self

from orderwright.application.commands.command import Command
from orderwright.application.commands.result import CommandResult, public_result
from orderwright.application.commands.validation import Lines, one_of
from orderwright.application.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.payments.refund_commands import RefundOrder
from orderwright.application.shipping.commands import ReportShortPick, ShipParcel
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.returns.events import EarlierRefunds
from orderwright.entrypoints.client.redirection import Redirection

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
        self._redirection: Redirection[OrderDesk] | None = None

    @classmethod
    def connect(cls, url: str | None = None, *, by: str = "program") -> Self:
        """Connect to the database.

        Args:
            url: A `postgresql://` URL. Defaults to the database in the settings.
            by: The actor to record in events and the audit log.

        Returns:
            A client. Close it, or use it in a `with` statement.

        Raises:
            Misconfigured: The settings are invalid.
            StoreUnavailable: The database is unreachable.
        """
        from orderwright.entrypoints.client.connection import open_runtime

        runtime = open_runtime(database_url=url)
        try:
            desk = cls(runtime, by=by)
        except BaseException:
            runtime.close()
            raise
        desk._redirection = Redirection(url, lambda: OrderDesk.connect(by=by))
        return desk

    def execute(self, command: Command, *, key: str = "", dry_run: bool = False) -> CommandResult:
        """Run a command.

        Args:
            command: A command from `orderwright.commands`.
            key: An idempotency key. Repeating the request with the same key has no effect.
            dry_run: Compute the result without writing anything.

        Returns:
            The command's status and effect.

        Raises:
            KeyConflict: `key` was already used for a different request.
            CommandRefused: An argument is invalid, or a business rule forbids the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        if self._redirection and (substitute := self._redirection.substitute()):
            return substitute.execute(command, key=key, dry_run=dry_run)
        return public_result(self._handler.execute(command, actor=self._by, key=str(key or ""), dry_run=dry_run))

    def cancel(
        self, order_id: str, *, lines: Lines | None = None, reason: str = "customer", note: str = "", key: str = ""
    ) -> bool:
        """Request cancellation of an order's unshipped units.

        Args:
            order_id: The shop's order ID.
            lines: Quantities by line number (from 1), such as `{2: 1}`. Defaults to all unshipped units.
            reason: A `CancelReason` value.
            note: An explanation, stored in the order's history.
            key: An idempotency key. Repeating the request with the same key has no effect.

        Returns:
            True if applied. False if it was a duplicate, changed nothing or came too late; `execute` distinguishes
                these.

        Raises:
            CommandRefused: An argument is invalid, or the order's state does not allow the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        result = self.execute(
            CancelOrder(order_id, lines=lines, reason=one_of(CancelReason, reason), note=note), key=key
        )
        if result.refusal:
            raise result.refusal
        return result.applied

    def hold(
        self, order_id: str, *, reason: str = "OTHER", note: str = "", key: str = "", name: str | None = None
    ) -> bool:
        """Stop an order from shipping until the hold is released.

        Args:
            order_id: The shop's order ID.
            reason: A `HoldReason` value.
            name: A lowercase name, such as `legal`. Only a release with this name ends the hold.
            note: An explanation, stored in the order's history.
            key: An idempotency key. Repeating the request with the same key has no effect.

        Returns:
            True if applied. False if it was a duplicate or changed nothing.

        Raises:
            CommandRefused: An argument is invalid, or the order's state does not allow the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        command = HoldOrder(order_id, reason=one_of(HoldReason, reason), note=note, name=name)
        return self.execute(command, key=key).applied

    def release(
        self, order_id: str, *, reason: str | None = None, note: str = "", key: str = "", name: str | None = None
    ) -> bool:
        """Release a named hold, or the unnamed holds, as `ReleaseOrder` does.

        Args:
            order_id: The shop's order ID.
            reason: The `HoldReason` value of the unnamed holds to release. Defaults to all reasons.
            name: The name of the hold to release.
            note: An explanation, stored in the order's history.
            key: An idempotency key. Repeating the request with the same key has no effect.

        Returns:
            True if applied. False if it was a duplicate or changed nothing.

        Raises:
            CommandRefused: An argument is invalid, or the order's state does not allow the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        command = ReleaseOrder(order_id, reason=one_of(HoldReason, reason) if reason else None, note=note, name=name)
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
        earlier_refunds: str | None = None,
    ) -> bool:
        """Request a refund, which a worker then sends to the payment gateway.

        Without `lines`, `shipping` or `amount`, all shipped goods are refunded.

        Args:
            order_id: The shop's order ID.
            lines: Quantities to refund by line number (from 1), such as `{2: 1}`.
            shipping: Refund the shipping cost, alone or with `lines`.
            amount: An amount in minor units, instead of `lines` and `shipping`.
            reason: A `RefundReason` value.
            earlier_refunds: Whether to `deduct` or `ignore` money that went back without naming goods.
            note: An explanation, stored in the order's history.
            key: An idempotency key. Repeating the request with the same key has no effect.

        Returns:
            True if applied. False if it was a duplicate or changed nothing.

        Raises:
            CommandRefused: An argument is invalid, or the order's state does not allow the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        command = RefundOrder(
            order_id,
            lines=lines,
            shipping=shipping,
            amount=amount,
            reason=one_of(RefundReason, reason),
            note=note,
            earlier_refunds=one_of(EarlierRefunds, earlier_refunds, "earlier_refunds") if earlier_refunds else None,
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
        """Report that a parcel has shipped.

        Args:
            order_id: The shop's order ID.
            parcel: The parcel's number within the order.
            tracking: The tracking number, if it differs from the label's.
            carrier: The carrier's name.
            lines: Shipped quantities by line number (from 1). Defaults to the whole parcel.
            key: An idempotency key. Repeating the request with the same key has no effect.

        Returns:
            True if applied. False if it was a duplicate or changed nothing.

        Raises:
            CommandRefused: An argument is invalid, or the order's state does not allow the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        command = ShipParcel(order_id, parcel=parcel, tracking=tracking, carrier=carrier, lines=lines)
        return self.execute(command, key=key).applied

    def short(self, order_id: str, parcel: int, lines: Lines, *, additional: bool = False, key: str = "") -> bool:
        """Report units as missing from the shelf, so that the order is allocated other stock.

        This also writes off all unallocated stock of the missing SKUs at the parcel's warehouse.

        Args:
            order_id: The shop's order ID.
            parcel: The parcel's number within the order.
            lines: Missing quantities by line number (from 1).
            additional: Record a second shortage. Without this or a new key, an identical report is a duplicate.
            key: An idempotency key. Repeating the request with the same key has no effect.

        Returns:
            True if applied. False if it was a duplicate or changed nothing.

        Raises:
            CommandRefused: An argument is invalid, or the order's state does not allow the command.
            StoreUnavailable: The database did not respond. Retry with the same key.
        """
        command = ReportShortPick(order_id, parcel=parcel, lines=lines, additional=additional)
        return self.execute(command, key=key).applied

    def wait_for_projection(self, name: str, position: int | None = None, *, timeout_s: float = 30.0) -> int:
        """Wait until a projection's tables include an event.

        Args:
            name: A built-in or custom projection.
            position: The event's position. Defaults to the newest event, which covers all earlier writes.
            timeout_s: How long to wait.

        Returns:
            The position that was awaited.

        Raises:
            CommandRefused: The timeout expired and the projection is stopped.
            StoreUnavailable: The timeout expired for another reason, or the database did not respond.
        """
        if self._redirection and (substitute := self._redirection.substitute()):
            return substitute.wait_for_projection(name, position, timeout_s=timeout_s)
        projections = self._runtime.maintenance.projections()
        return projections.wait([name], position, timeout_s=timeout_s, configured=projections.configured_names())

    def close(self) -> None:
        """Close the client's connections."""
        self._runtime.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
