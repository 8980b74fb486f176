"""Show the sentences of needs-attention items and of the packer's questions in the shop's words.

The CLI and the API return the same sentences with their commands, codes and SKUs, and the read model stores them, so
only the page can change them. A sentence may name a command only in a parenthesis that it reads correctly without.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import tzinfo

from jinja2.runtime import Context

from orderwright.application.attention.queries import AttentionItem
from orderwright.application.queries.display_formatting import describe_service
from orderwright.domain.process.core.actions import ActionName
from orderwright.domain.process.core.attention_item import Kind
from orderwright.entrypoints.web.dashboard.formatting import readable
from orderwright.entrypoints.web.dashboard.request_context import RequestContext

_BEFORE_SKU = r"(?:(?<=[0-9] x )|(?<=waits for )|(?<=lacks )|(?<=stock of )|(?<=can ship )|^(?=.* replaced a download))"
_END_OF_SKU = r"(?=[,.;:)]?(?: |$))"
_LONGEST_SKU = 64
_REPLACEMENTS = (
    (r" \(`[^()]*`\)", ""),  # a command
    (r" \((?=[^()]*[0-9])\w+_\w+\)", ""),  # a provider's reference
    (r"\b[A-Z]+(?:[._][A-Z]+)+(?=[:)])", lambda code: re.sub("[._]", " ", code[0].lower())),
    (r"\b[a-z]+(?:_[a-z]+)+\b", lambda code: code[0].replace("_", " ")),
    (r"\bhold shop-([0-9]+)\b", r'hold "shop change \1"'),
    (r"\bshop-([0-9]+): shop change", r"shop change \1"),
    (r"\b(shop|fraud)-(status|review|warning): [a-z ]+", r"\1 \2"),
    (r": \[encrypted note\]", ""),
    (r"\bdead letter\b", "failed step"),
    (r"\b(?:a worker|the connector)\b", "Orderwright"),
    (r"(?<=[Tt]he )(?:payment )?gateway\b", "payment provider"),
    (r"\b([0-9]+) unit\(s\)", lambda count: f"{count[1]} unit{'' if count[1] == '1' else 's'}"),
    (r"\b([0-9]+) SKU\(s\)", lambda count: f"{count[1]} product{'' if count[1] == '1' else 's'}"),
    (r"(?<=[0-9]) x ", " \N{MULTIPLICATION SIGN} "),
)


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
    advice = "They resume automatically when it recovers. If that takes long, ask an administrator to check it."
    return replace(item, problem=f"Requests to {service} are paused or limited", action=advice)


def product_names(context: RequestContext, sentences: Iterable[str]) -> dict[str, str]:
    """Return the names of the SKUs in the sentences. A SKU can contain spaces, so this tries each possible end."""
    skus = set()
    for sentence in sentences:
        for start in re.finditer(_BEFORE_SKU, sentence):
            rest = sentence[start.end() :]
            skus |= {rest[: end.start()] for end in re.finditer(_END_OF_SKU, rest) if 0 < end.start() <= _LONGEST_SKU}
    return context.services.runtime.queries.products.names(skus)


def in_shop_words(zone: tzinfo, sentence: str, names: Mapping[str, str]) -> str:
    """Name the products, and replace the codes between them. The SKU stays, because sizes often share a name."""
    skus = [*map(re.escape, sorted(names, key=len, reverse=True)), r"(?<=[0-9] x )\S+?"]
    first, *parts = re.split(f"{_BEFORE_SKU}({'|'.join(skus)}){_END_OF_SKU}", sentence)
    text = _without_codes(zone, first)
    for sku, rest in zip(parts[::2], parts[1::2], strict=True):
        text += f"{names[sku]} ({sku})" if sku in names else sku
        text += _without_codes(zone, rest)
    return text


def template_filter(context: Context, sentence: str, *, zone: tzinfo) -> str:
    """Apply `in_shop_words` with the page's `product_names`."""
    return in_shop_words(zone, sentence, context.get("product_names", {}))


def _without_codes(zone: tzinfo, text: str) -> str:
    for pattern, replacement in _REPLACEMENTS:
        text = re.sub(pattern, replacement, text)
    return readable(zone, text)
