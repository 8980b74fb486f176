"""Report problems that need an operator's attention, such as payment disputes, as health check results."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from orderwright.application.doctor.findings import Finding, State
from orderwright.application.queries.attention import AttentionItem, AttentionQuery
from orderwright.domain.process.order_problems import Kind

MAX_LISTED = 5


class KindCheck(NamedTuple):
    """The health check for one kind of problem.

    `name` must not change. The check reports `state` if there are problems, and otherwise `all_clear`, if that is set.
    """

    name: str
    state: State = "warn"
    all_clear: str = ""


CHECKS: Mapping[Kind, KindCheck] = {
    Kind.BREAKER: KindCheck("breakers", all_clear="all circuit breakers are closed"),
    Kind.DEAD_LETTER: KindCheck("dead letters", all_clear="0"),
    Kind.DISCARDED: KindCheck("discarded letters"),
    Kind.UNPAID: KindCheck("sent, not paid", "fail", "all shipped parcels are paid or awaiting capture"),
    Kind.SHIPPED_AFTER_CANCEL: KindCheck("sent anyway", "fail"),
    Kind.MONEY_OWED: KindCheck("money owed"),
    Kind.SHORTFALL: KindCheck("shortfalls"),
    Kind.DISPUTE: KindCheck("disputes"),
    Kind.UNDELIVERED: KindCheck("undelivered parcels"),
    Kind.VOIDED_LABEL: KindCheck("voided labels"),
    Kind.SHOP_CHANGE: KindCheck("shop changes"),
    Kind.RETURN: KindCheck("returns"),
    Kind.RETURN_LABEL: KindCheck("return labels"),
    Kind.HOLD: KindCheck("holds"),
    Kind.FAILED_EMAIL: KindCheck("failed email"),
}


def examine(query: AttentionQuery) -> Iterator[Finding]:
    """Yield findings that list the newest problems of each kind and say how to fix the first one.

    Stalled orders are left out, because `doctor.stalled_allocation` already reports them.
    """
    counts = query.counts()
    for kind, check in CHECKS.items():
        items = query.page(kind, limit=MAX_LISTED).items if kind in counts else []
        if not items:
            if check.all_clear:
                yield Finding(check=check.name, state="ok", why=check.all_clear)
        elif kind is Kind.BREAKER:
            for item in items:
                why = item.problem.removeprefix(f"The {item.key} breaker is ")
                fix = f"{item.action} Run: {item.command}" if item.command else item.action
                yield Finding(check=f"breaker {item.key}", state=check.state, why=why, fix=fix)
        elif kind is Kind.DEAD_LETTER:
            yield Finding(
                check=check.name,
                state=check.state,
                why=str(counts[kind]),
                fix="review the dead letters with `orderwright dlq list`",
            )
        else:
            fix = f"{items[0].action} {items[0].command}"
            yield Finding(check=check.name, state=check.state, why=_summary(kind, items, counts[kind]), fix=fix)


def _summary(kind: Kind, items: Sequence[AttentionItem], count: int) -> str:
    more = count - MAX_LISTED
    if kind is Kind.UNPAID:  # released format: order IDs only
        return ", ".join(str(item.order_id) for item in items) + (" and more" if more > 0 else "")
    listed = "; ".join(f"{item.order_id}: {item.problem}" for item in items)
    return f"{listed}; {more} more in orderwright attention list --kind {kind}" if more > 0 else listed
