"""Commands of the aggregate that handles customer returns.

Each command includes the data that it needs from other aggregates, such as the shipped quantities.
"""

from collections import Counter
from datetime import datetime

from msgspec import Struct

from orderwright.domain.personal import Note
from orderwright.domain.returns.events import (
    ClaimOpened,
    ReturnApproved,
    ReturnCancelled,
    ReturnRejected,
    ReturnRequested,
    ReturnSettled,
)
from orderwright.domain.values import Units


class Open(Struct, frozen=True, kw_only=True):
    """Open a return or a claim. `available` holds the quantities that it may include, by line number."""

    opened: ReturnRequested | ClaimOpened
    available: Counter[int]


class Review(Struct, frozen=True, kw_only=True):
    """Approve, reject or cancel a return."""

    decision: ReturnApproved | ReturnRejected | ReturnCancelled


class Receive(Struct, frozen=True, kw_only=True):
    """Record units that arrived. The caller adds the restocked units to the stock in the same append."""

    number: int
    restocked: tuple[Units, ...]
    written_off: tuple[Units, ...]
    warehouse: str
    by: str
    note: Note
    at: datetime


class Settle(Struct, frozen=True, kw_only=True):
    """End a return. The caller approves the refund or creates the replacement order in the same transaction."""

    settled: ReturnSettled


class RequestLabel(Struct, frozen=True, kw_only=True):
    """Order a return label, or order it again after the carrier rejected it."""

    number: int
    by: str
    at: datetime


ReturnCommand = Open | RequestLabel | Review | Receive | Settle
