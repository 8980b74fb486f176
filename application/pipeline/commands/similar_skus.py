"""Question a stock command that would create a product whose SKU is another spelling of a known one.

A spreadsheet turns `00123` into `123`, and people type `cup-blue` for `CUP-BLUE`. The units would then belong to a new
product, while the orders wait for the known one.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from orderwright.application.pipeline.commands.stock_command import StockCommand, StockContext, StockPlan
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.text import join


def spelling_doubts(commands: Sequence[StockCommand], context: StockContext) -> dict[str, str]:
    """Return the doubt about each such SKU. A SKU is known if any warehouse has a stock event for it."""
    new = {command.sku for command in commands if not context.stock.version(command.stream())}
    if not new or context.actor.startswith("shop:"):  # a connector has the SKUs from the shop's own catalog
        return {}
    # The store ignores only the case of ASCII letters.
    spellings = {encode_id(spelling) for sku in new for spelling in (sku, sku.lower(), sku.upper(), sku.title())}
    known = defaultdict[str, set[str]](set)
    for sku in map(decode_id, context.store.stock.skus_like(spellings)):
        known[_normalized(sku)].add(sku)
    similar = {sku: known[_normalized(sku)] for sku in new}
    return {
        sku: f"{sku} would be a new product, although {min(others)} exists"
        for sku, others in similar.items()
        if others and sku not in others
    }


def with_doubt(plan: StockPlan, doubt: str | None) -> StockPlan:
    return replace(plan, doubt=join("; ", filter(None, [doubt, plan.doubt]))) if doubt and plan.changes else plan


def _normalized(sku: str) -> str:
    return sku.lower().lstrip("0")
