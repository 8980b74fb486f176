"""List the problems that need an operator's attention.

The list covers failed jobs, rejected messages, stalled orders, tripped circuit breakers, overdue deliveries and
order-specific problems such as payment disputes.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from orderwright.application.breakers.model import State
from orderwright.application.breakers.operator_actions import BreakerControl, BreakerView
from orderwright.application.doctor.stalled_allocation import Stall
from orderwright.application.engine.job_queue_repair import recovery_commands
from orderwright.application.projections.query_interface import AttentionRow, ProjectionStatus, ReadModels
from orderwright.application.queries.display_formatting import describe_service
from orderwright.application.queries.overdue_deliveries import OverdueDeliveries
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_time
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.order_problems import Kind, unknown_sku_item
from orderwright.domain.values import Money

MAX_LAG_S = 30.0
"""Beyond this lag of the read model, callers warn that the list is incomplete."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionItem:
    """A problem, the recommended action and its CLI command. For a circuit breaker, `key` is the service name.

    `subject` is the unknown SKU, or the ID of the overdue delivery.
    """

    kind: Kind
    key: str
    problem: str
    action: str
    command: str
    since: datetime | None
    order_id: str | None = None
    amount: Money | None = None
    dead_letter_id: int | None = None
    subject: str = ""


class AttentionPage(NamedTuple):
    """`next` is the cursor of the next page, or None on the last."""

    items: Sequence[AttentionItem]
    next: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionQuery:
    """Lists open problems. The query time depends on the problems, backorders and deliveries, not on all orders."""

    models: ReadModels
    breakers: BreakerControl
    stall: Callable[[], Stall | None]
    projections: Callable[[Sequence[str]], Sequence[ProjectionStatus]]
    overdue: Callable[[], OverdueDeliveries]

    def page(self, kind: Kind | None = None, *, limit: int = 50, after: str | None = None) -> AttentionPage:
        """Return `limit` items, newest first. The first page also starts with all breakers.

        Raises `CommandRefused` if `after` is not a cursor.
        """
        stall = self.stall()
        cursor = _parse_cursor(after) if after else None
        rows = self.models.attention(kind, limit=limit + 1, after=cursor, stalled=stall is not None)
        if kind in {None, Kind.OVERDUE_DELIVERY}:
            rows += [row for row in self.overdue().items(self.models) if not cursor or _position(row) < cursor]
            rows.sort(key=_position, reverse=True)
        breakers = self._breakers() if not after and kind in {None, Kind.BREAKER} else ()
        items = [*breakers, *(_item(row, stall) for row in rows[:limit])]
        return AttentionPage(items, _cursor(rows[limit - 1]) if len(rows) > limit else None)

    def counts(self) -> dict[Kind, int]:
        """Return the number of items of each kind that has any."""
        counts = self.models.attention_counts(stalled=self.stall() is not None)
        counts[Kind.OVERDUE_DELIVERY] = len(self.overdue().items(self.models))
        counts[Kind.BREAKER] = len(self._tripped_or_forced())
        return {kind: counts[kind] for kind in Kind if counts.get(kind)}

    def lag_s(self) -> float:
        """Return the age of the oldest event that the list does not reflect yet."""
        return self.projections(["attention"])[0].lag_s

    def _tripped_or_forced(self) -> list[BreakerView]:
        return [breaker for breaker in self.breakers.view() if breaker.forced or breaker.state is not State.CLOSED]

    def _breakers(self) -> Iterator[AttentionItem]:
        for breaker in self._tripped_or_forced():
            name = breaker.dependency
            operator = next((change.who for change in self.breakers.history(name, 1)), "")
            service = describe_service(name) if name.startswith(("step:", "shop:")) else f"the {name} service"
            command = f"orderwright shops check {name.removeprefix('shop:')}" if name.startswith("shop:") else ""
            action = f"Check {service}; the breaker closes automatically when it recovers."
            yield AttentionItem(
                kind=Kind.BREAKER,
                key=name,
                problem=f"The {name} breaker is {_describe(breaker, operator)}",
                action="Return the breaker to automatic control." if breaker.forced else action,
                command=f"orderwright breakers auto {name} --reason ..." if breaker.forced else command,
                since=breaker.since,
            )


def _describe(breaker: BreakerView, operator: str) -> str:
    """Describe a breaker's state, who set it and why, and how many jobs it blocks."""
    state = f"{'forced ' if breaker.forced else ''}{breaker.state.value.replace('_', '-')}"
    since = f" since {format_time(breaker.since)}" if breaker.since else ""
    until = f" until {format_time(breaker.forced_until)}" if breaker.forced_until else ""
    by = f" by {operator}" if operator else ""
    waiting = "" if breaker.dependency.startswith("shop:") else f"; {breaker.waiting} jobs waiting"  # a shop has none
    return f"{state}{since}{until}{by}: {breaker.why}{waiting}"


def _item(row: AttentionRow, stall: Stall | None) -> AttentionItem:
    kind, problem, action, command = Kind(row.kind), row.problem, row.action, row.command
    subject = ""
    if kind is Kind.DEAD_LETTER:
        problem, action = f"Open {problem}", "Fix the cause and retry it, or discard it."
        command = f"orderwright dlq show {row.dead_letter_id}"
    elif kind is Kind.DISCARDED:
        problem, action = f"Blocked by a discarded {problem}", "Restore the dead letter, or cancel the order."
        command = recovery_commands(row.order_id)
    elif kind is Kind.UNKNOWN_SKU:
        item, subject = unknown_sku_item(row.order_id, row.problem), decode_id(row.problem)
        problem, action, command = item.problem, item.action, item.command
    elif kind is Kind.SHOP_SYNC:
        action, command = (
            "Fix the cause; the connector then tries again. If you ship the order by hand, deduct its stock.",
            f"orderwright shops sync {command}",
        )
    elif kind is Kind.OVERDUE_DELIVERY:
        subject = row.key.removeprefix("delivery-")
    elif kind is Kind.STALLED and stall:
        problem, action, command = (
            f"Stock is not allocated: {stall.why}",
            "Get stock allocation running again.",
            stall.fix,
        )
    return AttentionItem(
        kind=kind,
        key=row.key,
        problem=problem,
        action=action,
        command=command,
        since=row.since,
        order_id=decode_id(row.order_id) or None,
        amount=None if row.amount is None else Money(amount=row.amount, currency=row.currency or ""),
        dead_letter_id=row.dead_letter_id,
        subject=subject,
    )


def _position(row: AttentionRow) -> tuple[datetime, str, str]:
    return row.since.astimezone(UTC), row.order_id, row.key


def _cursor(row: AttentionRow) -> str:
    return f"{row.since.astimezone(UTC):%Y%m%dT%H%M%S.%fZ},{row.key},{row.order_id}"


def _parse_cursor(text: str) -> tuple[datetime, str, str]:
    try:
        since, *key, order_id = text.split(",") if text.isprintable() and text.count(",") > 1 else []
        return datetime.fromisoformat(since).astimezone(UTC), order_id, ",".join(key)  # a delivery ID can have commas
    except (ValueError, OverflowError):
        raise CommandRefused(f"{text!r} is not a page cursor; start from the first page", field="after") from None
