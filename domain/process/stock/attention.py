"""The needs-attention items for backorders that no warehouse can fill."""

from collections.abc import Mapping

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import Action, ActionName, Item, Kind
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.text import Text, product


def possible_unknown_skus(view: OrderView, suppliers: Mapping[str, str] | None = None) -> dict[str, Item]:
    """Return, by backordered SKU, the item that the order has if the stock read model does not know that SKU."""
    is_reserving = not (view.order.plans or view.order.holds)  # its backorders have 0 units until it is allocated
    skus = [backorder.units.sku for backorder in view.order.backorders if backorder.units.quantity or is_reserving]
    items = {sku: unknown_sku_item(view.order_id, sku, (suppliers or {}).get(sku, "")) for sku in skus}
    return {sku: item for sku, item in items.items() if item.key not in view.process.dismissed}


def unknown_sku_item(order_id: str, sku: str, supplier: str = "") -> Item:
    """Describe an order's backorder of a SKU that no warehouse knows, or only a `supplier`. Both IDs are encoded."""
    key = f"sku-{sku}"
    expect = Action(ActionName.EXPECT_STOCK, sku=sku)
    dismiss = Action(ActionName.DISMISS, order_id, item=key)
    if supplier:
        tag = "cannot ship"
        problem = Text(
            "No warehouse can ship ",
            product(decode_id(sku)),
            f" for this order: only {supplier} has it, but it lacks the rest of the bundle or may not ship the order",
        )
        advice = "Receive or expect the SKU at a warehouse that tracks its stock, or cancel what cannot ship."
        actions = (expect, Action(ActionName.CANCEL_ORDER, order_id), dismiss)
    else:
        tag = "unknown SKU"
        problem = Text(
            "The order waits for ", product(decode_id(sku)), ", which no warehouse has ever received or expected"
        )
        advice = "If the SKU is mistyped, swap it or cancel its units. Otherwise receive or expect the SKU."
        actions = (Action(ActionName.SWAP_SKU, order_id, sku=sku), expect, dismiss)
    return Item(kind=Kind.UNKNOWN_SKU, key=key, tag=tag, problem=problem, action=advice, actions=actions)
