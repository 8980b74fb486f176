"""Decide which emails to send to a customer who returns goods."""

from collections.abc import Iterator
from enum import IntEnum

from orderwright.domain.returns.state import Returns, ReturnStatus

ORDINAL_BASE = 4_000_000
_ORDINALS_PER_RETURN = 10


class ReturnEmail(IntEnum):
    """The lowercase name is the template's name. The value is part of a stored job ordinal and must not change."""

    RETURN_APPROVED = 1
    RETURN_REJECTED = 2
    RETURN_RECEIVED = 3
    RETURN_LABEL = 4
    REPLACEMENT_CREATED = 5


def due_ordinals(returns: Returns) -> Iterator[int]:
    """Yield the `notify` ordinals of the emails that apply now. An unsent email is dropped once it is outdated."""
    for number, item in returns.by_number.items():
        applies = {
            ReturnEmail.RETURN_APPROVED: item.status is ReturnStatus.APPROVED,
            ReturnEmail.RETURN_REJECTED: item.status is ReturnStatus.REJECTED,
            ReturnEmail.RETURN_RECEIVED: item.status is ReturnStatus.RECEIVED,
            ReturnEmail.RETURN_LABEL: item.label.purchased and item.outstanding(),
            ReturnEmail.REPLACEMENT_CREATED: item.settlement and item.settlement.replacement_id,
        }
        yield from (ORDINAL_BASE + number * _ORDINALS_PER_RETURN + email for email in ReturnEmail if applies[email])


def parse_ordinal(ordinal: int) -> tuple[int, ReturnEmail]:
    """Return the return's number and the email that an ordinal above `ORDINAL_BASE` identifies."""
    number, email = divmod(ordinal - ORDINAL_BASE, _ORDINALS_PER_RETURN)
    return number, ReturnEmail(email)
