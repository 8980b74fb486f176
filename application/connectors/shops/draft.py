"""Collect the events that bring an order in line with one read of it from the connected online shop."""

from collections import Counter
from typing import Any

from orderwright.application.back_office.orders.commands import CancelOrder, ReleaseOrder
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.line_matching import match_edited_lines, match_file_lines, shop_line_id
from orderwright.application.pipeline.commands.command import CommandContext, OrderCommand
from orderwright.domain.bundles import as_ordered, rest_of_bundles
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import OrderView, process_stream
from orderwright.domain.process.accounts.capture_amounts import gross_value, units_not_cancelled
from orderwright.domain.process.core.context import Changes, after, on_order
from orderwright.domain.process.core.shop_connection import (
    ShopConflictDetected,
    ShopConflictResolved,
    ShopEdit,
    ShopLine,
    ShopOrderRead,
    ShopShipment,
)
from orderwright.domain.process.shipping.boxes import unexpected_box_doubts
from orderwright.domain.process.shops.changes import can_still_ship, conflict_key, open_conflicts
from orderwright.domain.values import Units, by_line, common_units


class Draft:
    """The order in `view`, which is `initial` with the `changes` so far.

    A *read* records what the shop said about the order. `last_read` is the stored one. The draft counts
    units by the shop's `shop_lines`, to which `line_ids` matches our lines. Only `lines.follow_lines` changes those two.
    """

    def __init__(self, view: OrderView, last_read: ShopOrderRead, context: CommandContext) -> None:
        self.initial = view
        self.view = view
        self.last_read = last_read
        self.context = context
        self.order_id = decode_id(view.order_id)
        self.changes: Changes = ()
        self.shop_lines = last_read.lines
        self.line_ids = match_edited_lines(view, last_read.line_ids, last_read.lines)

    def is_first_read(self) -> bool:
        return self.initial.process.shop.last_read is None

    def add(self, changes: Changes) -> None:
        self.changes += changes
        self.view = after(self.view, changes)

    def record(self, event: object) -> None:
        """Add an event to the process stream."""
        self.add(((process_stream(self.view.order_id), (event,)),))  # type: ignore[arg-type]

    def with_read(self, read: ShopOrderRead) -> OrderView:
        """Return the order as it would be with this read, without recording the read."""
        return after(self.view, ((process_stream(self.view.order_id), (read,)),))

    def run(self, kind: type[OrderCommand], **arguments: Any) -> CommandRefused | None:  # noqa: ANN401 - its fields
        """Add the events of a command, or return its refusal. Nobody can confirm a doubt about goods that may have left."""
        removes_goods = kind is CancelOrder or arguments.get("remove")
        if removes_goods and (doubts := unexpected_box_doubts(self.view)):
            return CommandRefused(doubts[0])
        try:
            self.add(kind(self.order_id, **arguments).decide(self.view, self.context))
        except CommandRefused as refusal:
            return refusal
        return None

    def conflict(  # noqa: PLR0913 - the fields of the event
        self,
        description: str,
        *,
        once_per: str = "",
        is_shipped: bool = False,
        shipment: ShopShipment | None = None,
        is_payment_in_doubt: bool = False,
        replaces: str = "",
        holds_goods: bool = True,
    ) -> None:
        """Ask an operator to decide, and hold whatever has not shipped. `description` must not contain personal data.

        `once_per` is a cause that raises only one conflict. `replaces` is the subject of a conflict whose hold this
        one takes over. Without `holds_goods`, it holds nothing. `ShopConflictDetected` defines the other arguments.
        """
        if once_per and self.has_conflict(once_per, description):
            return
        hold = self._hold_for_conflict(replaces) if holds_goods else ""
        conflict = ShopConflictDetected(
            description=description,
            hold=hold,
            is_shipped=is_shipped,
            shipment=shipment,
            is_payment_in_doubt=is_payment_in_doubt,
            cause=once_per,
            at=self.context.now,
        )
        self._add_conflict(conflict, replaces)

    def has_conflict(self, cause: str, description: str) -> bool:
        """Return whether the order has ever had a conflict with this cause."""
        return any(_has_cause(conflict, cause, description) for conflict in self.view.process.shop.conflicts)

    def differ(
        self,
        subject: str,
        description: str,
        *,
        values: str = "",
        is_new: bool | None = None,
        edit: ShopEdit | None = None,
        holds_goods: bool = True,
    ) -> None:
        """State that the order differs from the shop's in `subject`, which then has one conflict and at most one hold.

        Once an operator has decided on that conflict, only a difference that `is_new` raises another. By default, that is
        one with other `values`. Until the decision, the conflict gets the current description and edit.
        """
        earlier = list(self.view.process.shop.unresolved(subject).values())
        last = earlier[-1] if earlier else None
        cause = f"{subject}:{values}"
        if is_new is None:
            is_new = last is None or not _has_cause(last, cause, description)
        if last and not is_new:
            is_unchanged = (last.description, last.edit) == (description, edit)
            if is_unchanged or not self.awaits_decision(subject):
                return
        hold = self._hold_for_conflict(subject) if holds_goods else ""
        conflict = ShopConflictDetected(
            description=description, hold=hold, subject=subject, edit=edit, cause=cause, at=self.context.now
        )
        self._add_conflict(conflict, subject)

    def agree(self, subject: str, *, kept_hold: str = "") -> None:
        """State that the order no longer differs from the shop's in `subject`. Its conflict and its hold end."""
        for number in self.view.process.shop.unresolved(subject):
            self.resolve(number, kept_hold=kept_hold)

    def resolve(self, number: int, *, kept_hold: str = "") -> None:
        """End the conflict with this number, and its hold."""
        hold = self.view.process.shop.conflicts[number - 1].hold
        self.record(ShopConflictResolved(number=number, at=self.context.now))
        if hold != kept_hold and hold in self.view.order.holds:
            self.run(ReleaseOrder, name=hold)

    def awaits_decision(self, subject: str) -> bool:
        """Return whether a conflict about the subject is still listed, or still holds the order."""
        listed = open_conflicts(self.view)
        conflicts = self.view.process.shop.unresolved(subject).items()
        return any(conflict_key(number) in listed or each.hold in self.view.order.holds for number, each in conflicts)

    def _hold_for_conflict(self, replaces: str) -> str:
        """Return the active hold of the replaced conflict, or else a new name if there are goods to hold."""
        shop = self.view.process.shop
        for conflict in shop.unresolved(replaces).values() if replaces else ():
            if conflict.hold in self.view.order.holds:
                return conflict.hold
        return f"shop-{len(shop.conflicts) + 1}" if can_still_ship(self.view) else ""

    def _add_conflict(self, conflict: ShopConflictDetected, replaces: str) -> None:
        if replaces:
            self.agree(replaces, kept_hold=conflict.hold)
        self.record(conflict)
        if conflict.hold and conflict.hold not in self.view.order.holds:
            self.hold(conflict.hold)

    def hold(self, name: str) -> None:
        hold = PlaceHold(reason=HoldReason.SHOP_CHANGE, name=name, note="", by=self.context.actor, at=self.context.now)
        self.add(on_order(self.view, hold))

    def hash(self, value: object) -> str:
        """Hash with the customer's key, so that the result says nothing after an erasure. Without one, use a constant."""
        keys = self.context.key_store
        owner = self.view.placed.person.owner
        key = keys.key(owner) if keys and owner else None
        return key.digest(ascii(value))[:16] if key else "changed"

    def history(self) -> list[object]:
        """Return the stored events of all the order's streams, oldest first."""
        return [row.event for row in sorted(self.context.history, key=lambda row: row.position)]

    def match_lines(self, shop_lines: tuple[ShopLine, ...]) -> None:
        """Count by these lines of the shop from now on, and match the lines that an operator added or swapped to them."""
        self.shop_lines = shop_lines
        self.line_ids = match_edited_lines(self.view, self.line_ids, shop_lines)

    def lacks_line_ids(self) -> bool:
        """Return whether the order came from a file that does not have the IDs of the shop's lines."""
        return any(not (line.line_id or line.edit or line.digital) for line in self.view.placed.ordered_lines())

    def by_shop_line(self, units: tuple[Units, ...]) -> dict[str, Counter[int]]:
        """Group the units by the ID of the shop's line, and within each group by our line number.

        A complete bundle counts as one unit of its line. Downloads are omitted, unless the shop expects them to ship.
        """
        placed = self.view.placed
        lines = placed.lines_by_number()
        physical_ids = {line.id for line in self.shop_lines}
        grouped = dict[str, Counter[int]]()
        for number, quantity in by_line(as_ordered(placed.bundles, units)).items():
            line_id = shop_line_id(lines[number], self.line_ids)
            is_download = lines[number].digital and line_id not in physical_ids
            if line_id and not is_download:
                grouped.setdefault(line_id, Counter())[number] = quantity
        return grouped

    def totals(self, units: tuple[Units, ...]) -> Counter[str]:
        """Return quantities by the ID of the shop's line."""
        return Counter({line_id: lines.total() for line_id, lines in self.by_shop_line(units).items()})

    def unshipped(self) -> dict[str, Counter[int]]:
        """Return the units that can still be cancelled, by the ID of the shop's line and then by our line number."""
        order = self.view.order
        if order.is_ending():
            return {}
        remaining = by_line(open_units(order, self.view.handed_over())) - by_line(order.cancelling_units)
        return self.by_shop_line(tuple(Units(line=line, sku="", quantity=count) for line, count in remaining.items()))

    def shipped(self) -> Counter[str]:
        """Return the units that have left or certainly will, by the ID of the shop's line."""
        shipped_parcels = self.view.handed_over()
        parts = [part for part in self.view.order.assignments if part.fulfillment_id in shipped_parcels]
        left = tuple(units for part in parts for units in part.units)
        # The rest of a bundle whose first box has left cannot be cancelled as a line.
        rest = common_units(
            rest_of_bundles(self.view.placed.bundles, left), open_units(self.view.order, shipped_parcels)
        )
        return self.totals(left + rest)

    def to_ship(self) -> Counter[str]:
        """Return the total of `unshipped` for each line of the shop."""
        return Counter({line_id: lines.total() for line_id, lines in self.unshipped().items()})

    def value_kept(self) -> int:
        """Return the order's total without the units that are cancelled or about to be."""
        return gross_value(self.view.placed, units_not_cancelled(self.view, self.view.order.cancelling_units))

    def kept(self) -> Counter[str]:
        """Return the units that have shipped or are still to ship, by the ID of the shop's line."""
        return self.shipped() + self.to_ship()


def first_read(view: OrderView, order: OrderSnapshot, shop: str) -> ShopOrderRead:
    """Describe the order as it was imported, so that comparing it with the shop finds the changes since then."""
    placed = view.order.original or view.placed  # before any edit
    lines = [line for line in placed.ordered_lines() if not line.digital]
    line_ids = match_file_lines(lines, order.lines)
    as_read = [
        ShopLine(id=shop_line_id(line, line_ids), sku=decode_id(line.sku), quantity=line.quantity) for line in lines
    ]
    is_same_currency = order.currency == placed.total.currency
    overpaid = max(0, (order.received or 0) - placed.total.amount)  # for goods that were removed before the import
    return ShopOrderRead(
        shop=shop,
        status="open",
        lines=tuple(sorted(as_read, key=lambda line: line.id)),
        created_at=order.created_at,
        modified_at=order.updated_at,
        shop_sends_emails=False,
        at=placed.placed_at,
        total=placed.total.amount if is_same_currency else 0,  # 0 means unknown, and is never compared
        line_ids=line_ids,
        surplus=overpaid if is_same_currency else 0,
    )


def _has_cause(conflict: ShopConflictDetected, cause: str, description: str) -> bool:
    """Earlier releases stored no cause, so only the description identifies their conflicts."""
    return conflict.cause == cause if conflict.cause else conflict.description == description
