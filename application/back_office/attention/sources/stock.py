"""The items of the stock read model: backorders that cannot be filled, late deliveries and doubtful stock levels."""

from collections.abc import Iterator, Mapping
from datetime import timedelta

from orderwright.application.back_office.attention.source import AttentionItem, Source, page_of
from orderwright.application.back_office.stock.overdue_deliveries import MAX_TRANSIT, OverdueDeliveries
from orderwright.application.pipeline.projections.attention_rows import OverdueRow, PageRequest
from orderwright.application.support.time_input import start_of_day
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.attention_item import (
    Action,
    ActionName,
    Item,
    Kind,
)
from orderwright.domain.process.stock.attention import (
    possible_unknown_skus,
    transfer_item,
    transfer_key,
    unknown_sku_item,
)
from orderwright.domain.text import Text, product


class UnknownSkus(Source):
    """Backorders of SKUs that no warehouse knows, or that none can ship."""

    kinds = frozenset({Kind.UNKNOWN_SKU})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for row in self.context.rows.unknown_skus().page(request):
            item = unknown_sku_item(row.order_id, row.sku, self.context.suppliers.get(row.sku, ""))
            yield AttentionItem.of(item, row.order_id, row.since)

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.unknown_skus().counts()

    def of_order(self, view: OrderView) -> list[Item]:
        items_by_sku = possible_unknown_skus(view, self.context.suppliers)
        return [item for sku, item in items_by_sku.items() if self.context.is_unknown_sku(sku)]

    @staticmethod
    def dismissible_keys(view: OrderView) -> list[str]:
        return [item.key for item in possible_unknown_skus(view).values()]


class NeededTransfers(Source):
    """Backorders that only one warehouse may fill, while another has the stock."""

    kinds = frozenset({Kind.TRANSFER_NEEDED})

    def page(self, request: PageRequest) -> list[AttentionItem]:
        needs = self.context.rows.needed_transfers()
        return page_of((AttentionItem.of(transfer_item(need), need.order_id, need.since) for need in needs), request)

    def counts(self) -> Mapping[Kind, int]:
        return {Kind.TRANSFER_NEEDED: len(self.context.rows.needed_transfers())}

    def of_order(self, view: OrderView) -> list[Item]:
        needs = self.context.rows.needed_transfers() if view.order.backorders else []
        items = [transfer_item(need) for need in needs if need.order_id == view.order_id]
        return [item for item in items if item.key not in view.process.dismissed]  # the read model may lag

    @staticmethod
    def dismissible_keys(view: OrderView) -> list[str]:
        return [transfer_key(backorder.units.sku) for backorder in view.order.backorders]


class TransferCounts(Source):
    """Stock levels that staff must count because of a short pick or a movement that may be booked twice."""

    kinds = frozenset({Kind.STOCK_CHECK})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for row in self.context.rows.transfer_counts().page(request):
            count = Action(ActionName.COUNT_STOCK, warehouse=row.warehouse, sku=row.sku)
            doubt = "wrong after a short pick, or after a movement that may have been booked twice"
            advice = (
                "Count the SKU or ask its warehouse service, including picked and packed units, and record that count."
            )
            if row.delivery:
                doubt = f"too high after transfer {row.delivery}"
                advice = "Count the SKU there, because some units of the transfer may have been booked twice."
            yield AttentionItem(
                kind=Kind.STOCK_CHECK,
                key=row.key,
                problem=Text(
                    "The stock of ",
                    product(decode_id(row.sku)),
                    f" at {row.warehouse} may be {doubt}",
                ),
                action=advice,
                actions=(count,),
                command=count.command,
                since=row.since,
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.transfer_counts().counts()


class LateDeliveries(Source):
    """Incoming deliveries and transfers that are overdue."""

    kinds = frozenset({Kind.OVERDUE_DELIVERY})

    def page(self, request: PageRequest) -> list[AttentionItem]:
        return page_of(map(self._item, self._rows()), request)

    def counts(self) -> Mapping[Kind, int]:
        return {Kind.OVERDUE_DELIVERY: len(self._rows())}

    def _rows(self) -> list[OverdueRow]:
        return OverdueDeliveries(self.context.now(), self.context.zone).find(self.context.rows)

    def _item(self, row: OverdueRow) -> AttentionItem:
        if row.expected_on:
            since = start_of_day(row.expected_on + timedelta(days=1), self.context.zone)
            cause: str = Text("was due on ", row.expected_on)
        else:
            since = row.announced_at + MAX_TRANSIT
            cause = f"left more than {MAX_TRANSIT.days} days ago"
        cancellations = [ActionName.CANCEL_DELIVERY]
        if row.is_transfer:
            cancellations = [ActionName.CANCEL_LOST_TRANSFER, ActionName.CANCEL_RETURNED_TRANSFER]
        names = (ActionName.SHOW_DELIVERY, ActionName.RECEIVE_DELIVERY, ActionName.MOVE_DELIVERY, *cancellations)
        actions = tuple(Action(name, delivery=row.delivery) for name in names)
        goods = f"{format_count(row.units, 'unit')} of {format_count(row.skus, 'product')}"
        return AttentionItem(
            kind=Kind.OVERDUE_DELIVERY,
            key=f"delivery-{row.delivery}",
            since=since,
            problem=Text(
                f"{'Transfer' if row.is_transfer else 'Delivery'} {row.delivery} ",
                cause,
                f", and {goods} did not arrive at {', '.join(row.warehouses)}",
            ),
            action="Receive it, move its date, or cancel it. If a count already included its units, cancel "
            f"it{' as lost' if row.is_transfer else ''}.",
            command=actions[0].command,
            actions=actions,
        )
