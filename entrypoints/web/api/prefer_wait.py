"""Reads the header `Prefer: wait=SECONDS; after=POSITION` (RFC 7240), with which a client waits for an order's change."""

import re
from typing import NamedTuple

from werkzeug.http import parse_list_header, parse_options_header

MAX_WAIT_S = 20  # Heroku's router ends a request after 30 seconds

_WAIT = re.compile(r'wait\s*=\s*"?([0-9]{1,18})"?', re.IGNORECASE)
_POSITION = re.compile("[0-9]{1,18}")


class Wait(NamedTuple):
    seconds: int
    after: int


def parse_wait(header: str) -> Wait | None:
    """Return the first preference to wait. The RFC asks a server to ignore one that it does not understand."""
    for preference, parameters in map(parse_options_header, parse_list_header(header)):
        if wait := _WAIT.fullmatch(preference):
            seconds, after = min(int(wait[1]), MAX_WAIT_S), parameters.get("after", "0")
            return Wait(seconds, int(after)) if seconds and _POSITION.fullmatch(after) else None
    return None
