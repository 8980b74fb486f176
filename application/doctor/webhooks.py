"""What outside services told us by themselves: whether anybody follows it, and what only people can answer."""

from collections.abc import Iterator, Sequence
from typing import Protocol

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.webhooks import Tally
from orderwright.domain.keys import decode_id

NAMED = 5


class InboxStatus(Protocol):
    """Statistics of the webhook inbox."""

    def tally(self) -> Tally: ...
    def disputes(self, limit: int) -> Sequence[tuple[str, str]]: ...


def examine(inbox: InboxStatus) -> Iterator[Finding]:
    """Nothing is said where nobody ever told us anything."""
    tally = inbox.tally()
    if tally.newest is None:
        return
    if tally.waiting:
        why = f"{tally.waiting} wait to be followed{f': {tally.trouble}' if tally.trouble else ''}"
        yield Finding(check="hints", state="warn", why=why, fix="orderwright web --serve hooks, and see its log")
    elif tally.given_up:
        why = f"{tally.given_up} led nowhere: {tally.trouble}"
        yield Finding(check="hints", state="warn", why=why, fix="look for them at the service that sent them")
    else:
        why = f"{tally.lately} in the last day, the newest at {tally.newest:%Y-%m-%d %H:%M} UTC"
        yield Finding(check="hints", state="ok", why=why)
    if disputes := inbox.disputes(NAMED + 1):
        yield _disputes(disputes)


def _disputes(disputes: Sequence[tuple[str, str]]) -> Finding:
    named = ", ".join(f"{decode_id(order_id)} ({dispute})" for dispute, order_id in disputes[:NAMED])
    why = f"customers want their money back from their banks: {named}" + (" and more" if len(disputes) > NAMED else "")
    return Finding(check="disputes", state="warn", why=why, fix="answer in Stripe's dashboard, before it is too late")
