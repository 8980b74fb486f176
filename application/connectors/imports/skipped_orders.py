"""Remember the orders that an export showed as cancelled, refunded or fulfilled, wholly or in part.

An older export still shows such an order as open. If it is submitted later, the order is held in the commit that
accepts it, as if the two exports had been submitted oldest first.

Each record is a command ID without events, and has no personal data. An order has one for its ID, and one for its
number and time, which finds it under another ID prefix. A number alone could belong to another shop of the same name.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, tzinfo

from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.application.connectors.imports.order_conversion import ShopOrder
from orderwright.application.pipeline.commands.command import CommandContext
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.intake.imported_orders import has_time_of_day
from orderwright.application.pipeline.submission.to_event import canonical_number
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Changes, after
from orderwright.domain.process.core.events import ShopChange

_MAY_BE_UNDONE = {ShopChange.UNPAID, ShopChange.EDITED, ShopChange.OTHER_STATUS}  # such as "open", and then "paid"
_RECORDED = [change for change in ShopChange if change not in _MAY_BE_UNDONE]


class SkippedOrders:
    """The records of all imports. Pass `hold` to `Intake` as its `follow_up`, and call `load` before each batch."""

    def __init__(self, handler: CommandHandler, zone: tzinfo) -> None:
        self._handler = handler
        self._zone = zone
        self._flags: list[FlagShopChange] = []

    def record(self, orders: Iterable[ShopOrder]) -> None:
        ids = [
            id_
            for order in orders
            for change in order.changes
            if change in _RECORDED
            for id_ in self._ids(order, change)
        ]
        if ids:
            self._handler.store.record_command_ids(ids)

    def load(self, orders: Sequence[ShopOrder]) -> list[FlagShopChange]:
        """Return a command for each change that an export showed for one of these orders."""
        wanted = {
            id_: (order.order_id, change)
            for order in orders
            for change in _RECORDED
            for id_ in self._ids(order, change)
        }
        found = {wanted[id_] for id_ in self._handler.store.existing_command_ids(list(wanted))} if wanted else set()
        self._flags = [FlagShopChange(order_id, change=change) for order_id, change in sorted(found)]
        return self._flags

    def hold(self, view: OrderView) -> Changes:
        """Flag a new order of the loaded batch, before any worker sees it."""
        changes: Changes = ()
        for flag in self._flags:
            if flag.order_id == decode_id(view.order_id):
                context = CommandContext(
                    now=view.placed.placed_at,
                    policy=self._handler.policy,
                    actor="import",
                    key_store=None,
                    dry_run=False,
                    warehouses=(),
                )
                changes += flag.decide(after(view, changes), context)
        return changes

    def _ids(self, order: ShopOrder, change: ShopChange) -> list[str]:
        start = f"exported:{change}:{order.shop}:{canonical_number(order.shop_order_number)}"
        ids = [f"{start}:prefix:{order.order_id.removesuffix(order.shop_order_number)}"]
        if order.ordered_at and has_time_of_day(order.ordered_at, self._zone):
            ids.append(f"{start}:at:{order.ordered_at.astimezone(UTC):%Y-%m-%dT%H:%M:%S}")
        return ids
