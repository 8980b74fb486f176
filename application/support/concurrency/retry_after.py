"""Read the HTTP header `Retry-After`, for the gateways, the outgoing webhooks and the Python client."""

import re
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

MAX_RETRY_AFTER_S = 86_400.0


def parse_retry_after(header: str) -> float | None:
    """Return the seconds to wait, at most a day, or None if the header is empty or invalid.

    The header has seconds or an HTTP date. Some services send a fraction, as in `2.0`. A date without a zone is UTC.
    """
    text = header.strip()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return min(float(text), MAX_RETRY_AFTER_S)
    try:
        retry_at = parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    delay = retry_at.replace(tzinfo=retry_at.tzinfo or UTC) - datetime.now(UTC)
    return min(max(delay.total_seconds(), 0.0), MAX_RETRY_AFTER_S)
