"""Links to the page on which a carrier shows where a parcel is.

The shop's own come first: the one for this carrier, then the one for all parcels. Else it is the carrier's own page, if it is known here.
"""

import re
from collections.abc import Mapping
from urllib.parse import quote

from orderwright.domain.errors import Misconfigured

PLACE = "{tracking}"
KNOWN = {
    "dhl": "https://www.dhl.com/global-en/home/tracking.html?tracking-id={tracking}",
    "fedex": "https://www.fedex.com/fedextrack/?trknbr={tracking}",
    "royalmail": "https://www.royalmail.com/track-your-item#/tracking-results/{tracking}",
    "ups": "https://www.ups.com/track?tracknum={tracking}",
    "usps": "https://tools.usps.com/go/TrackConfirmAction?tLabels={tracking}",
}

_BETWEEN = re.compile(r"[\W_]+")


class TrackingLinks:
    """`url` is for all parcels, `urls` for those of single carriers, by their names. Raises `Misconfigured`."""

    def __init__(self, url: str = "", urls: Mapping[str, str] | None = None) -> None:
        self._url = _checked("tracking_url", url) if url else ""
        self._urls = {_plain(name): _checked(f"tracking_urls: {name}", own) for name, own in (urls or {}).items()}

    def of(self, carrier: str, tracking: str) -> str:
        """Empty if there is no number, or nobody knows a page."""
        name = _plain(carrier)
        pattern = self._urls.get(name) or self._url or KNOWN.get(name, "")
        return pattern.replace(PLACE, quote(tracking, safe="")) if tracking else ""


def _plain(carrier: str) -> str:
    """`Royal Mail`, `ROYAL_MAIL` and `royal-mail` are one."""
    return _BETWEEN.sub("", carrier).casefold()


def _checked(setting: str, pattern: str) -> str:
    if not (pattern.startswith(("https://", "http://")) and PLACE in pattern):
        raise Misconfigured(f"{setting} is a web address with {PLACE} in it")
    return pattern
