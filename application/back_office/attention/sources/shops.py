"""The problems that the shop connector has stored about a connected shop's orders and stock."""

from collections.abc import Iterator, Mapping

from orderwright.application.back_office.attention.source import AttentionItem, Source
from orderwright.application.pipeline.projections.attention_rows import PageRequest, ShopOrderRow
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import (
    Action,
    ActionName,
    Advice,
    Kind,
)
from orderwright.domain.stored_text import possible_skus, stored_text


class ShopOrders(Source):
    """Orders that the connector cannot import or synchronize, or about which it asks staff."""

    kinds = frozenset({Kind.SHOP_SYNC})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        rows = self.context.rows.shop_orders().page(request)
        candidates = {sku for row in rows for sku in possible_skus(row.problem)}
        skus = list(self.context.known_skus(candidates)) if candidates else []
        for row in rows:
            advice, actions = _order_advice(row)
            yield AttentionItem(
                kind=Kind.SHOP_SYNC,
                key=row.key,
                problem=stored_text(row.problem, skus),
                action=advice,
                actions=actions,
                command=actions[0].command,
                since=row.since,
                order_id=decode_id(row.order_id) or None,
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.shop_orders().counts()


class ShopCounts(Source):
    """Stock levels that staff must count because a connected shop has another quantity."""

    kinds = frozenset({Kind.STOCK_CHECK})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for row in self.context.rows.shop_counts().page(request):
            count = Action(ActionName.COUNT_STOCK, warehouse=row.warehouse, sku=row.sku)
            yield AttentionItem(
                kind=Kind.STOCK_CHECK,
                key=row.key,
                problem=stored_text(row.problem, [decode_id(row.sku)]),
                action="Count the product. Until then, the shop offers the lower of the two quantities.",
                actions=(count,),
                command=count.command,
                since=row.since,
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.shop_counts().counts()


def _order_advice(row: ShopOrderRow) -> Advice:
    if row.awaits_restock:
        advice = "Restock the goods if they are back and sellable. Otherwise count them, which also ends this item."
        return advice, (Action(ActionName.RESTOCK_SHOP_ORDER, service=row.shop, item=row.shop_order_id),)
    if row.awaits_import_decision:
        advice = (
            "Import it if its goods must still ship. If they have shipped, complete it in the shop instead. If you "
            "ship it by hand, ignore it and deduct its stock."
        )
        names = (ActionName.IMPORT_SHOP_ORDER, ActionName.IGNORE_SHOP_ORDER)
        return advice, tuple(Action(name, service=row.shop, item=row.shop_order_id) for name in names)
    advice = (
        "Fix the cause; Orderwright then tries again. If you ship the order by hand, first complete it in the "
        "shop, so that it does not ship twice, and deduct its stock."
    )
    return advice, (Action(ActionName.SYNC_SHOP, service=row.shop),)
