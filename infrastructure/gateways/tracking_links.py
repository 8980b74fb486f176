"""Build links to carriers' parcel tracking pages.

A link uses the first of these URL patterns that exists:

1. The pattern that the shop configured for the parcel's carrier.
2. The shop's default pattern.
3. Orderwright's built-in pattern for the carrier. Common carriers such as DHL and UPS have one.
"""

import re
from collections.abc import Mapping
from urllib.parse import quote

from orderwright.domain.errors import Misconfigured

PLACEHOLDER = "{tracking}"
CARRIER_URLS = {
    "dhl": "https://www.dhl.com/global-en/home/tracking.html?tracking-id={tracking}",
    "fedex": "https://www.fedex.com/fedextrack/?trknbr={tracking}",
    "royalmail": "https://www.royalmail.com/track-your-item#/tracking-results/{tracking}",
    "ups": "https://www.ups.com/track?tracknum={tracking}",
    "usps": "https://tools.usps.com/go/TrackConfirmAction?tLabels={tracking}",
}

_SEPARATORS = re.compile(r"[\W_]+")


class TrackingLinks:
    """Tracking URL patterns: `url` for all parcels, `urls` by carrier. An invalid pattern raises `Misconfigured`."""

    def __init__(self, url: str = "", urls: Mapping[str, str] | None = None) -> None:
        self._url = _validate_pattern("tracking_url", url) if url else ""
        self._urls = {
            _normalize(name): _validate_pattern(f"tracking_urls: {name}", pattern)
            for name, pattern in (urls or {}).items()
        }

    def url_for(self, carrier: str, tracking: str) -> str:
        """Return the tracking URL, or an empty string if there is no tracking number or URL pattern."""
        name = _normalize(carrier)
        pattern = self._urls.get(name) or self._url or CARRIER_URLS.get(name, "")
        return pattern.replace(PLACEHOLDER, quote(tracking, safe="")) if tracking else ""


def _normalize(carrier: str) -> str:
    """Normalize a carrier name, so that `Royal Mail`, `ROYAL_MAIL` and `royal-mail` are equal."""
    return _SEPARATORS.sub("", carrier).casefold()


def _validate_pattern(setting: str, pattern: str) -> str:
    if not (pattern.startswith(("https://", "http://")) and PLACEHOLDER in pattern):
        raise Misconfigured(f"{setting} must be an http:// or https:// URL that contains {PLACEHOLDER}")
    return pattern
