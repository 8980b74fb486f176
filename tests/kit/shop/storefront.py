"""An order that a storefront has charged itself, and the webhooks that the storefront receives."""

import json

from orderwright.application.back_office.outgoing_webhooks.event_types import matching_types
from orderwright.application.back_office.outgoing_webhooks.message_builder import MessageBuilder

TOTAL = 3823


def place_paid_order(shop, **part):
    settled = [{"by": "Card in the storefront", "amount": TOTAL, **part}]
    line = {"sku": "cup", "quantity": 3, "amount": 3333}
    return shop.order(line, shipping=490, total=TOTAL, payment=None, settled=settled)


def webhooks(shop, *patterns, page_size=1000):
    """Return the type and data of each message about the order `o1`."""
    events = sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position)
    builder = MessageBuilder(shop.store, shop.store.stock)
    pages = [events[start : start + page_size] for start in range(0, len(events), page_size)]
    messages = [message for page in pages for message in builder.build(page, matching_types(patterns), 0)]
    return [(body["type"], body["data"]) for body in (json.loads(message.body) for message in messages)]
