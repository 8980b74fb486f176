"""Decide which dismissals end with their problem, so that the list shows the problem if it occurs again."""

from collections.abc import Iterable

from msgspec.structs import replace

from orderwright.domain.process.attention.order_problems import Rule, items_of, items_with_rules
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.stock.attention import transfer_key, unknown_sku_key

_PERMANENT_PREFIXES = (
    # The dismissal is an answer that balances, refunds or shipments depend on.
    *("invoice-", "reshipped-", "cancelled-", "credit-", "deducted-", "check-", "unbilled-", "conflict-", "provider-"),
    # Staff have repaid money or accounted for goods, and must not be asked to do so twice.
    *("settled-refund-", "edit-", "unverified-payment", "restock-", "return-", "found-original"),
    # Each hold has its own key, and continues while another item is listed in its place.
    "hold-",
    # Each label has its own key, and still lacks its file while a hold keeps the parcel off the pick list.
    "label-file-",
)


def endable_dismissals(view: OrderView) -> set[str]:
    """Return the dismissed keys that only hide an item."""
    return {key for key in view.process.dismissed if not key.startswith(_PERMANENT_PREFIXES)}


def rules_with_hidden_items(view: OrderView) -> set[Rule]:
    """Return the rules that find an item with an endable dismissal, or that fail and so may have one."""
    keys = endable_dismissals(view)
    found = items_with_rules(without_dismissals(view, keys))
    return {rule for item, rule in found if item.key in keys or item.kind is Kind.INTERNAL_ERROR}


def dismissals_without_problem(view: OrderView, rules: Iterable[Rule]) -> set[str]:
    """Return the endable dismissals whose problem none of the rules finds in this state.

    The order's events do not show the stock, so the problem of a backorder counts as open for as long as the backorder.
    """
    keys = endable_dismissals(view)
    if not keys:
        return set()
    undismissed = without_dismissals(view, keys)
    items = [item for rule in rules for item in items_of(rule, undismissed)]
    if any(item.kind is Kind.INTERNAL_ERROR for item in items):  # the failed rule's problems are unknown
        return set()
    skus = [backorder.units.sku for backorder in view.order.backorders]
    return keys - {*(item.key for item in items), *map(unknown_sku_key, skus), *map(transfer_key, skus)}


def without_dismissals(view: OrderView, keys: Iterable[str]) -> OrderView:
    return replace(view, process=replace(view.process, dismissed=view.process.dismissed.difference(keys)))
