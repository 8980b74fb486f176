"""Mark text that an external service wrote, so that the worker can encrypt it with the customer's key.

A service can repeat anything that it knows about the customer, in any spelling. An adapter therefore passes such text
through `quote` when it builds an error or a rejection. Before anything is stored or logged, the worker replaces the
text with `PLACEHOLDER`, and records it as the note of a `ServiceMessageReceived` event.
"""

import re

from orderwright.domain.outside import Pending, Refused

PLACEHOLDER = "[encrypted note]"
_CODE = re.compile(r"[A-Za-z0-9_.-]{0,64}")
_OPEN = "\N{SINGLE LEFT-POINTING ANGLE QUOTATION MARK}"
_CLOSE = "\N{SINGLE RIGHT-POINTING ANGLE QUOTATION MARK}"


class ExplainedRefusal(Refused, frozen=True, kw_only=True):
    """A rejection whose `code` is a sentence by a built-in adapter. Any text of the service in it is quoted."""


class ExplainedPending(Pending, frozen=True, kw_only=True):
    """A wait whose `reason` is a sentence by a built-in adapter, for the order's status. A service's text is quoted."""

    reason: str


def is_code(text: str) -> bool:
    """Return whether `text` is a code such as `insufficient_funds`. Programs decide on codes, so they stay readable."""
    return _CODE.fullmatch(text) is not None


def with_code(code: str, message: str) -> str:
    """Put an adapter's error code before its message. Anything but a code is omitted."""
    return f"code {code}: {message}" if code and is_code(code) else message


def code_of(error: str) -> str:
    """Return the code that `with_code` has put into a stored error, or an empty string."""
    found = re.search(f": code ({_CODE.pattern}): ", error)
    return found[1] if found else ""


def is_address_code(code: str) -> bool:
    """Return whether a service's code, such as `address_invalid` or `ADDRESS.VERIFY.FAILURE`, is about the address."""
    return "address" in code.lower()


def code_in_words(error: str) -> str:
    """Spell a service's code, such as `RATE.NOT_FOUND`, as words for staff. Any encrypted text after it is omitted."""
    error = error.removesuffix(f": {PLACEHOLDER}").removesuffix(f"; {PLACEHOLDER}")
    return re.sub("[._]", " ", error).lower() if is_code(error) else error


def quote(text: str) -> str:
    """Mark `text` as written by a service. Put it last in the message, because what follows is encrypted too."""
    return f"{_OPEN}{text}{_CLOSE}" if text else text


def split_quote(message: str) -> tuple[str, str]:
    """Return the message with `PLACEHOLDER` in place of its quoted text, and that text."""
    own, mark, quoted = message.partition(_OPEN)
    if not mark:
        return message, ""
    return own + PLACEHOLDER, quoted.removesuffix(_CLOSE)


def without_quote(message: str) -> str:
    """Return the part of a message that may be logged. The error of a business rule is stored with its quoted text."""
    return message.partition(f": {_OPEN}")[0]
