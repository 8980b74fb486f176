"""Name the products in the sentences of needs-attention items and of the packer's questions.

The read model stores only an item's sentences, and a product's name can change later, so the page finds the SKUs in them.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import tzinfo

from orderwright.application.attention.queries import AttentionItem
from orderwright.application.queries.display_formatting import describe_service
from orderwright.domain.errors import Transient
from orderwright.domain.process.core.attention_item import ActionName, Kind
from orderwright.entrypoints.web.dashboard.formatting import protect, readable
from orderwright.entrypoints.web.dashboard.views import RequestContext

_BEFORE_SKU = r"(?:(?<=[0-9] [x\N{MULTIPLICATION SIGN}] )|(?<=waits for )|(?<=lacks )|(?<=stock of )|(?<=can ship )|^(?=.* replaced a download))"
_END_OF_SKU = r"(?=[,.;:)]?(?: |$))"
_UNKNOWN_SKU = r".+?(?=, which no warehouse| for this order:)"
_LONGEST_SKU = 64
_TIMES = re.compile("(?<=[0-9]) x ")


def for_staff(item: AttentionItem) -> AttentionItem:
    """Replace the diagnosis of a system fault, which names processes and errors. The Pipeline page has those."""
    advice = "Ask an administrator to check it."
    if item.kind is Kind.STALLED:
        return replace(item, problem="Orderwright has stopped assigning stock to orders", action=advice)
    if item.kind is not Kind.BREAKER:
        return item
    service = describe_service(item.key).replace("warehouse:", "the warehouse ")
    if item.actions[0].name is ActionName.END_BREAKER_OVERRIDE:
        problem = f"Requests to {service} are paused or allowed manually"
        return replace(item, problem=problem, action="Ask an administrator to return them to automatic control.")
    if item.actions[0].name is ActionName.SHOW_ORDER:
        advice = "Orderwright retries them automatically. If that takes long, ask an administrator to check it."
        return replace(item, problem=f"Requests to {service} are failing", action=advice)
    advice = "They resume automatically when it recovers. If that takes long, ask an administrator to check it."
    return replace(item, problem=f"Requests to {service} are paused or limited", action=advice)


def product_names(context: RequestContext, sentences: Iterable[str]) -> dict[str, str]:
    """Return the known SKUs in the sentences, with their names or "". A SKU can contain spaces, so try each end."""
    skus = set()
    for sentence in sentences:
        for start in re.finditer(_BEFORE_SKU, sentence):
            rest = sentence[start.end() :]
            skus |= {rest[: end.start()] for end in re.finditer(_END_OF_SKU, rest) if 0 < end.start() <= _LONGEST_SKU}
    return {sku: product.name for sku, product in context.runtime.queries.products.known(skus).items()}


def protect_user_texts(context: RequestContext, path: Iterable[object], sentence: str) -> str:
    """Keep `readable` from changing the known SKUs in a sentence, and what the user entered in the form or the URL."""
    entered = [text for name, text in context.request.values.items() if name != "summary"]  # a review writes that field
    entered += map(str, path)
    try:
        return protect(sentence, lambda: [*entered, *product_names(context, [sentence])])
    except Transient:  # the sentence reports a result or an error, which an outage must not hide
        return protect(sentence, lambda: entered)


def in_shop_words(zone: tzinfo, sentence: str, names: Mapping[str, str]) -> str:
    """Format the sentence's amounts and times, and name its products. The SKU stays, because sizes often share a name."""
    skus = "|".join([_UNKNOWN_SKU, *map(re.escape, sorted(names, key=len, reverse=True))])
    parts = re.split(f"{_BEFORE_SKU}({skus}){_END_OF_SKU}", sentence)  # text and SKUs alternate
    parts[::2] = [_TIMES.sub(" \N{MULTIPLICATION SIGN} ", readable(zone, text)) for text in parts[::2]]
    parts[1::2] = [f"{names[sku]} ({sku})" if names.get(sku) else sku for sku in parts[1::2]]
    return "".join(parts)
