"""Convert the needs-attention list (payment disputes, holds and so on) into `orderwright doctor` check results."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from orderwright.application.back_office.attention.queries import AttentionQuery
from orderwright.application.back_office.attention.source import AttentionItem
from orderwright.application.back_office.doctor.findings import Finding, State
from orderwright.domain.process.core.attention_item import Kind

MAX_PROBLEMS_LISTED = 5


class HealthCheck(NamedTuple):
    """The `doctor` check for one kind of problem.

    If problems exist, the check reports them with `severity`. Otherwise it reports `ok_message`, if that is set.
    """

    check_id: str
    severity: State = "warn"
    ok_message: str = ""


CHECKS_BY_KIND: Mapping[Kind, HealthCheck] = {
    Kind.BREAKER: HealthCheck("circuit breakers", ok_message="all circuit breakers are closed"),
    Kind.DEAD_LETTER: HealthCheck("dead letters", ok_message="0"),
    Kind.DISCARDED: HealthCheck("discarded dead letters"),
    Kind.UNPAID: HealthCheck("shipped, not paid", "fail", "all shipped parcels are paid or awaiting capture"),
    Kind.SHIPPED_AFTER_CANCEL: HealthCheck("shipped after cancellation", "fail"),
    Kind.PARCEL_CHECK: HealthCheck("parcel checks"),
    Kind.STOCK_CHECK: HealthCheck("stock checks"),
    Kind.MONEY_OWED: HealthCheck("money owed"),
    Kind.SHORTFALL: HealthCheck("payment shortfalls"),
    Kind.DISPUTE: HealthCheck("disputes"),
    Kind.PAYMENT_CHECK: HealthCheck("payment checks"),
    Kind.UNDELIVERED: HealthCheck("undelivered parcels"),
    Kind.VOIDED_LABEL: HealthCheck("voided labels"),
    Kind.LABEL_FILE: HealthCheck("label files"),
    Kind.SHOP_CHANGE: HealthCheck("shop changes"),
    Kind.SHOP_SYNC: HealthCheck("shop orders"),
    Kind.RETURN: HealthCheck("returns"),
    Kind.RETURN_LABEL: HealthCheck("return labels"),
    Kind.EDIT: HealthCheck("refused edits"),
    Kind.CUSTOM_STEP: HealthCheck("refused or late steps"),
    Kind.PROVIDER_CHANGE: HealthCheck("changed providers", "fail"),
    Kind.HOLD: HealthCheck("holds"),
    Kind.FAILED_EMAIL: HealthCheck("failed email"),
    Kind.INTERNAL_ERROR: HealthCheck("internal errors"),
    Kind.DAMAGED_ORDER: HealthCheck("damaged orders", "fail"),
    Kind.UNKNOWN_SKU: HealthCheck("unknown SKUs"),
    Kind.TRANSFER_NEEDED: HealthCheck("needed transfers"),
    Kind.OVERDUE_DELIVERY: HealthCheck("overdue deliveries"),
    Kind.LATE_PARCEL: HealthCheck("late parcels"),
    Kind.OVERDUE_PARCEL: HealthCheck("parcels in transit", ok_message="no parcel is overdue in transit"),
}


def run_checks(query: AttentionQuery) -> Iterator[Finding]:
    """Yield findings that list the newest problems of each kind and say how to fix the first one.

    Stalled orders and missing code are left out, because `doctor.job_queue` and `doctor.shop_code` report them.
    """
    counts = query.counts()
    for kind, check in CHECKS_BY_KIND.items():
        items = query.page(kind, limit=MAX_PROBLEMS_LISTED).items if kind in counts else []
        if not items:
            if check.ok_message:
                yield Finding.ok(check.check_id, check.ok_message)
        elif kind is Kind.BREAKER:
            for item in items:
                fix = f"{item.action} Run: {item.command}"
                yield Finding(check=f"breaker {item.key}", state=check.severity, why=str(item.detail), fix=fix)
        elif kind is Kind.DEAD_LETTER:
            fix = "review the dead letters with `orderwright dlq list`"
            yield Finding(check=check.check_id, state=check.severity, why=str(counts[kind]), fix=fix)
        else:
            fix = _describe_fix(items)
            why = _describe_problems(kind, items, counts[kind])
            yield Finding(check=check.check_id, state=check.severity, why=why, fix=fix)


def _describe_fix(items: Sequence[AttentionItem]) -> str:
    """Return the first item's advice. Among several items, name its order, because the others may need other advice."""
    first, *others = items
    fix = f"{first.action} {first.command}"
    if others and first.order_id:
        fix = f"For {first.order_id}: {fix}"
    if others and first.kind is Kind.OVERDUE_PARCEL:
        fix = f"To record many at once, use `orderwright parcels record-overdue`. {fix}"
    return fix


def _describe_problems(kind: Kind, items: Sequence[AttentionItem], count: int) -> str:
    omitted = count - MAX_PROBLEMS_LISTED
    if kind is Kind.UNPAID:  # scripts may parse this text, which has always listed only order IDs
        return ", ".join(str(item.order_id) for item in items) + (" and more" if omitted > 0 else "")
    listed = "; ".join(f"{item.order_id}: {item.problem}" if item.order_id else item.problem for item in items)
    return f"{listed}; {omitted} more in orderwright attention list --kind {kind}" if omitted > 0 else listed
