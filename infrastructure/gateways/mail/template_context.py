"""What a letter can say: the facts of a request, as templates use them.

Texts of customers stay one line of text. A template escapes them in HTML; here goes what would break lines or turn the direction of writing.
"""

import re
from collections.abc import Mapping

from babel import Locale

from orderwright.domain.order.events import CancelReason
from orderwright.infrastructure.gateways.mail.formatting import amount
from orderwright.infrastructure.gateways.mail.tracking_links import TrackingLinks

Facts = Mapping[str, str]

_REASONS: tuple[Facts, ...] = tuple({"reason": str(reason)} for reason in CancelReason)

_LINES: tuple[Facts, ...] = tuple({"lines": f"2 x A, 1 x B{more}"} for more in ("", ", and 3 more"))

LETTERS: Mapping[str, tuple[Facts, ...]] = {
    "order_placed": tuple({**lines, "amount": "1990", "currency": "EUR"} for lines in _LINES),
    "order_delayed": _LINES,
    "parcel_shipped": ({"tracking": "1Z999", "carrier": "UPS"}, {"tracking": "1Z999"}, {"tracking": ""}),
    "payment_declined": ({},),
    "payment_unfinished": ({},),
    "order_cancelled": _REASONS,
    "lines_cancelled": tuple({**reason, **lines} for reason in _REASONS for lines in _LINES),
    "refunded": ({"amount": "1990", "currency": "EUR"},),
}
"""All letters, with examples of their facts as requests bring them: each of its branches is tried with them."""

ON_DEMAND = frozenset({"order_placed", "order_delayed"})
"""Not every shop sends these, so a language may lack them; then they go out in English."""

_TURNS_OR_CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u200e\u200f\u061c\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
_MORE = re.compile(r", and (\d+) more$")
_NEXT_LINE = re.compile(r", (?=\d+ x )")


def one_line(text: str) -> str:
    return _TURNS_OR_CONTROLS.sub("", " ".join(text.split()))


def told(facts: Facts, how: Locale, links: TrackingLinks) -> dict[str, object]:
    """Every fact by its name, and what follows from it."""
    values: dict[str, object] = {name: one_line(text) for name, text in facts.items()}
    if "amount" in facts:
        values["amount"] = amount(int(facts["amount"]), facts["currency"], how)
    if "tracking" in facts:
        carrier = values.setdefault("carrier", "")
        values["tracking_url"] = links.of(str(carrier), facts["tracking"])
    if "lines" in facts:
        more = _MORE.search(facts["lines"])
        named = facts["lines"][: more.start()] if more else facts["lines"]
        values["lines"] = [one_line(line) for line in _NEXT_LINE.split(named)]
        values["more"] = int(more[1]) if more else 0
    return values
