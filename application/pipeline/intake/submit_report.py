"""The result of submitting an order file: counts, rejected lines and the exit code."""

from collections import Counter
from copy import copy
from dataclasses import dataclass, field, fields
from typing import Protocol

import orjson

from orderwright.application.pipeline.submission import FieldError

OK, FAILED, PARTIAL, UNREACHABLE, INTERRUPTED = 0, 1, 4, 5, 130

MAX_REPORTED_REJECTIONS = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class RejectedLine:
    """A rejected input line. Contains none of the line's content except the order ID."""

    line: int
    order_id: str | None
    errors: tuple[FieldError, ...]

    @property
    def reason(self) -> str:
        """All errors as one line of text."""
        return "; ".join(f"{error.field} {error.reason}" for error in self.errors)

    def to_json(self) -> bytes:
        """Encode as a JSON line: `{"line":3,"order_id":"A-1","errors":[{"field":"total","reason":"..."}]}`."""
        id_field = {"order_id": self.order_id} if self.order_id else {}
        return orjson.dumps({"line": self.line, **id_field, "errors": self.errors}, option=orjson.OPT_APPEND_NEWLINE)


@dataclass(slots=True, kw_only=True)
class SubmitReport:
    """Outcome counts for a submitted file.

    `read` counts non-blank lines. `unknown` counts orders that got no response and should be resubmitted. `differing`
    counts orders rejected because their ID exists with different content. `stopped` is the reason for stopping early.

    For a shop's export, `skipped` counts orders by reason, `flagged` counts changes made in the shop, and `warnings`
    gives each message's count and first order IDs.
    """

    read: int = 0
    accepted: int = 0
    already_known: int = 0
    differing: int = 0
    refused: int = 0
    unknown: int = 0
    bytes_read: int = 0
    first_differing: list[RejectedLine] = field(default_factory=list)
    first_refused: list[RejectedLine] = field(default_factory=list)
    stopped: str | None = None
    unreachable: bool = False
    interrupted: bool = False
    skipped: Counter[str] = field(default_factory=Counter)
    flagged: int = 0
    warnings: dict[str, tuple[int, tuple[str, ...]]] = field(default_factory=dict)


class Writer(Protocol):
    """A destination for rejected lines, written as JSON Lines."""

    def write(self, data: bytes, /) -> object: ...


@dataclass(slots=True, kw_only=True)
class Tally(SubmitReport):
    """The report of a submission in progress. It writes each rejected line to `rejects`."""

    rejects: Writer | None = None

    def warn(self, message: str, *order_ids: str, count: int = 1) -> None:
        earlier, first = self.warnings.get(message, (0, ()))
        self.warnings[message] = earlier + count, (*first, *order_ids)[:MAX_REPORTED_REJECTIONS]

    def reject(self, refused: RejectedLine, *, is_known: bool = False) -> None:
        if is_known:
            self.differing += 1
        else:
            self.refused += 1
        first = self.first_differing if is_known else self.first_refused
        if len(first) < MAX_REPORTED_REJECTIONS:
            first.append(refused)
        if self.rejects is not None:
            self.rejects.write(refused.to_json())

    def add(self, part: SubmitReport) -> None:
        """Add the next batch's counts. Does not write its rejected lines."""
        self.read += part.read
        self.accepted += part.accepted
        self.already_known += part.already_known
        self.differing += part.differing
        self.refused += part.refused
        self.unknown += part.unknown
        self.bytes_read += part.bytes_read
        self.first_differing = [*self.first_differing, *part.first_differing][:MAX_REPORTED_REJECTIONS]
        self.first_refused = [*self.first_refused, *part.first_refused][:MAX_REPORTED_REJECTIONS]
        self.skipped.update(part.skipped)
        self.flagged += part.flagged
        for message, (count, order_ids) in part.warnings.items():
            self.warn(message, *order_ids, count=count)
        self.stopped, self.unreachable = part.stopped, part.unreachable

    def report(self) -> SubmitReport:
        """Return a copy of the current counts."""
        return SubmitReport(**{item.name: copy(getattr(self, item.name)) for item in fields(SubmitReport)})


def exit_code(report: SubmitReport) -> int:
    """Return 0 if all orders were accepted, 1 if none, 4 if some, 5 if the database is down, 130 if interrupted."""
    if report.interrupted:
        return INTERRUPTED
    if report.unreachable:
        return UNREACHABLE
    if report.refused == 0 and report.differing == 0 and report.stopped is None:
        return OK
    return PARTIAL if report.accepted + report.already_known else FAILED
