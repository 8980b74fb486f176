"""Whether every order is accounted for: it is closed, or something moves it, or a person knows that it waits.

The quick look finds suspects with one query and reads the events of these alone. The thorough one derives the work of every order anew,
so it also finds one of several runs that is missing.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice

from orderwright.application.doctor.findings import Finding
from orderwright.application.engine.job_queue_repair import StuckOrder, audit, unmoved, way_out
from orderwright.application.ports.diagnosis import OrderDiagnosis
from orderwright.application.ports.store import Reader
from orderwright.domain.keys import decode_id, in_a_shell
from orderwright.domain.process import Policy

SUSPECTS = 1000
NAMED = 5
LATELY = 50_000
Progress = Callable[[int, int], object]


def examine(
    store: Reader, diagnosis: OrderDiagnosis, policy: Policy, *, silence_s: float, verify_all: bool = False
) -> Iterator[Finding]:
    """Work, and the money of what was closed lately. All of it, and the goods, are looked at with `--verify-all`."""
    suspects = diagnosis.unaccounted(SUSPECTS)
    found = list(unmoved(store, policy, diagnosis.missing, suspects)) if suspects else []
    lost, discarded = ([one for one in found if one.discarded is kind] for kind in (False, True))
    if discarded:
        why = f"nothing moves {_named([one.order_id for one in discarded])} since a dead letter was discarded"
        yield Finding(check="discarded letters", state="warn", why=why, fix=way_out(discarded[0].order_id))
    if lost:
        yield _lost("orders", lost, promise="P26")
    else:
        why = "each is closed, or has work, a hold or a dead letter"
        yield Finding(check="orders", state="ok", why=why, promise="P26")
    yield _money(diagnosis, None if verify_all else LATELY)
    yield _unpaid(diagnosis.unpaid(NAMED + 1))
    yield _parcels(diagnosis.silent_parcels(NAMED + 1, silence_s))
    if late := diagnosis.late_picks(NAMED + 1):
        yield _late(late)
    if sent := diagnosis.sent_anyway(NAMED + 1, newest=LATELY):
        yield _sent_anyway(sent)


def audit_all(store: Reader, diagnosis: OrderDiagnosis, policy: Policy, on_progress: Progress) -> Iterator[Finding]:
    """Every run that follows from the events is on the work list."""
    found = audit(store, policy, diagnosis.missing, on_progress=on_progress)
    lost = list(islice((one for one in found if not one.discarded), NAMED + 1))
    if lost:
        yield _lost("audit", lost, promise="P3")
    else:
        yield Finding(check="audit", state="ok", why="all work that follows from the events is listed", promise="P3")


def _lost(check: str, lost: Sequence[StuckOrder], *, promise: str) -> Finding:
    fix = "orderwright work audit, then orderwright work rebuild"
    return Finding(
        check=check,
        state="fail",
        why=f"nothing will move {_named([one.order_id for one in lost])}",
        fix=fix,
        promise=promise,
    )


def _named(order_ids: Sequence[str]) -> str:
    names = [decode_id(order_id) for order_id in order_ids[:NAMED]]
    return ", ".join(names) + (" and more" if len(order_ids) > NAMED else "")


def _unpaid(order_ids: Sequence[str]) -> Finding:
    if not order_ids:
        return Finding(check="sent, not paid", state="ok", why="none: what the carrier has is paid, or will be")
    fix = f"orderwright orders collect {in_a_shell(order_ids[0])} --how again, elsewhere or written-off"
    return Finding(check="sent, not paid", state="fail", why=_named(order_ids), fix=fix)


def _parcels(silent: Sequence[tuple[str, int, str]]) -> Finding:
    if not silent:
        return Finding(check="parcels under way", state="ok", why="of each something was heard lately")
    order_id, number, _ = silent[0]
    named = ", ".join(f"{decode_id(order)} parcel {parcel} ({tracking})" for order, parcel, tracking in silent[:NAMED])
    why = f"nothing was heard for long of {named}" + (" and more" if len(silent) > NAMED else "")
    fix = f"ask the carrier, then orderwright orders parcel {in_a_shell(order_id)} {number} lost, returned or delivered"
    return Finding(check="parcels under way", state="warn", why=why, fix=fix)


def _late(picks: Sequence[tuple[str, int, str]]) -> Finding:
    why = f"the warehouse should have sent {_parcels_named(picks)}"
    return Finding(check="late parcels", state="warn", why=why, fix="orderwright parcels list")


def _sent_anyway(sent: Sequence[tuple[str, int, str]]) -> Finding:
    order_id, number, _ = sent[0]
    why = f"sent although they were cancelled, and paid by nobody: {_parcels_named(sent)}"
    fix = f"call it back, then orderwright orders parcel {in_a_shell(order_id)} {number} returned, lost or delivered"
    return Finding(check="sent anyway", state="fail", why=why, fix=fix)


def _parcels_named(some: Sequence[tuple[str, int, str]]) -> str:
    named = ", ".join(f"{decode_id(order)} parcel {number}" for order, number, _ in some[:NAMED])
    return named + (" and more" if len(some) > NAMED else "")


def _money(diagnosis: OrderDiagnosis, newest: int | None) -> Finding:
    """Only while the authorization is alive: afterwards nobody holds anything any more."""
    held = diagnosis.held_money(NAMED, newest=newest)
    owed = [one for one in held if not one.refused]
    if owed:
        why = f"closed, and money is still held for {_named([one.order_id for one in owed])}"
        fix = f"orderwright orders show {in_a_shell(owed[0].order_id)}, then void it at the gateway"
        return Finding(check="held money", state="fail", why=why, fix=fix, promise="P12")
    if held:
        why = f"the gateway refused to free the money of {decode_id(held[0].order_id)}; it does so by itself at {held[0].until:%Y-%m-%d %H:%M} UTC"
        return Finding(check="held money", state="warn", why=why, fix="ask the gateway", promise="P12")
    return Finding(check="held money", state="ok", why="none for orders that are closed", promise="P12")
