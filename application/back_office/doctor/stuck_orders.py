"""Health checks that find stuck orders and payment authorizations that were never released.

An order is stuck if a job that it needs is missing from the job queue. By default, the check examines only unfinished
orders that have no job in the queue. A full scan reads the events of every order, so it also finds orders that lack
only some of their jobs. An open order can also get stuck if one of its custom steps no longer exists in the code.
The same check reports the open orders that were planned without a step that exists now.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice

from orderwright.application.back_office.custom_steps.definition import CustomStep, load_steps
from orderwright.application.back_office.custom_steps.queries import lacks_step, open_orders, with_prefetched_keys
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.engine.job_queue_repair import StuckOrder, audit, find_stuck_orders
from orderwright.application.pipeline.feed.reader import Progress
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.health_queries import OrderDiagnosis
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.domain.errors import ConditionFailed, Misconfigured
from orderwright.domain.id_encoding import decode_id, shell_quote_id
from orderwright.domain.process import OrderView, Policy

MAX_CANDIDATES = 1000
MAX_LISTED = 5
RECENT_LIMIT = 50_000


def examine(
    store: EventReader, diagnosis: OrderDiagnosis, policy: Policy, *, verify_all: bool = False
) -> Iterator[Finding]:
    """Run the quick checks. Authorizations are checked only for recent orders unless `verify_all` is set."""
    candidates = diagnosis.orders_without_jobs(MAX_CANDIDATES)
    stuck = list(find_stuck_orders(store, policy, diagnosis.missing, candidates)) if candidates else []
    if lost := [order for order in stuck if not order.discarded]:
        yield _missing_jobs("orders", lost, promise="P26")
    else:
        why = "no order is stuck unnoticed: every order is closed or has a job, a hold or a dead letter"
        yield Finding.ok("orders", why, promise="P26")
    yield _open_authorizations(diagnosis, None if verify_all else RECENT_LIMIT)


def audit_all(
    store: EventReader, diagnosis: OrderDiagnosis, policy: Policy, on_progress: Progress
) -> Iterator[Finding]:
    """Check that the job queue contains every job that the events require."""
    stuck = audit(store, policy, diagnosis.missing, on_progress=on_progress)
    lost = list(islice((order for order in stuck if not order.discarded), MAX_LISTED + 1))
    if lost:
        yield _missing_jobs("missing jobs", lost, promise="P3")
    else:
        yield Finding.ok("missing jobs", "no jobs are missing from the job queue", promise="P3")


def check_custom_steps(
    store: EventReader, diagnosis: OrderDiagnosis, paths: Sequence[str], keys: Callable[[], KeyStore]
) -> Iterator[Finding]:
    """Compare the steps of open orders with those that `paths`, the setting `custom_steps`, names."""
    try:
        steps = load_steps(paths)
    except Misconfigured as error:
        fix = "correct the setting, or run this command where the workers' code is installed"
        yield Finding.warn("custom steps", str(error), fix=fix)
        return
    missing = Counter[str]()
    unplanned = Counter[str]()
    undecided = Counter[str]()
    views = open_orders(store, diagnosis.open_orders if steps else diagnosis.orders_with_custom_steps)
    for view in with_prefetched_keys(views, steps.values(), keys):
        missing.update(_missing_functions(view, steps))
        for step in steps.values():
            try:
                if lacks_step(view, step, keys):
                    unplanned[step.name] += 1
            except (ConditionFailed, Misconfigured):  # the latter if this process lacks the master key
                undecided[step.name] += 1
    if missing:
        fix = (
            "keep a step in the setting custom_steps until its orders are closed; `when=lambda order: False` retires it"
        )
        yield Finding.warn("custom steps", f"orders may need code that no longer exists: {_counts(missing)}", fix=fix)
    if unplanned or undecided:
        yield _unplanned_steps(unplanned, undecided)
    elif steps and not missing:
        yield Finding.ok("custom steps", ", ".join(steps))


def _unplanned_steps(unplanned: Counter[str], undecided: Counter[str]) -> Finding:
    problems = {
        "orders were planned without a step, and will continue without it": unplanned,
        "orders may lack a step whose `when` could not be evaluated": undecided,
    }
    why = "; ".join(f"{problem}: {_counts(orders)}" for problem, orders in problems.items() if orders)
    fix = (
        f"list them with `orderwright steps add --all-matching step={min(unplanned or undecided)} --reason REASON "
        "--dry-run`, and omit --dry-run to add the step; if they do not need it, for example because it replaces a "
        "step that they have, exclude them in its `when`"
    )
    return Finding.warn("custom steps", why, fix=fix)


def _counts(orders_by_step: Counter[str]) -> str:
    return ", ".join(f"{name} ({count} open order(s))" for name, count in sorted(orders_by_step.items()))


def _missing_functions(view: OrderView, steps: Mapping[str, CustomStep]) -> Iterator[str]:
    """Yield finished steps too, because a cancellation undoes them and an address change may repeat them."""
    for planned in view.process.custom_steps.planned:
        step = steps.get(planned.name)
        if (planned.has_run and not (step and step.run)) or (planned.has_undo and not (step and step.undo)):
            yield planned.name


def _missing_jobs(check: str, lost: Sequence[StuckOrder], *, promise: str) -> Finding:
    listed = _first_few([decode_id(order.order_id) for order in lost])
    why = f"these orders are stuck because a job is missing from the job queue: {listed}"
    fix = "list the missing jobs with `orderwright jobs audit`, then recreate them with `orderwright jobs rebuild`"
    return Finding.fail(check, why, fix=fix, promise=promise)


def _first_few(names: Sequence[str]) -> str:
    return ", ".join(names[:MAX_LISTED]) + (" and more" if len(names) > MAX_LISTED else "")


def _open_authorizations(diagnosis: OrderDiagnosis, newest: int | None) -> Finding:
    """Report closed orders that still hold funds. Expired authorizations hold none and are ignored."""
    held = diagnosis.open_authorizations(MAX_LISTED, newest=newest)
    owed = [order.order_id for order in held if not order.refused]
    if owed:
        why = f"funds are still authorized for closed orders: {_first_few([decode_id(order) for order in owed])}"
        fix = (
            f"find the payment with `orderwright orders show {shell_quote_id(owed[0])} --json`, then "
            "void the authorization at the gateway"
        )
        return Finding.fail("open authorizations", why, fix=fix, promise="P12")
    if held:
        why = (
            f"the gateway refused to void the authorization for {decode_id(held[0].order_id)}; the "
            f"authorization expires at {held[0].until:%Y-%m-%d %H:%M} UTC"
        )
        fix = "ask the payment provider to release the authorized amount"
        return Finding.warn("open authorizations", why, fix=fix, promise="P12")
    return Finding.ok("open authorizations", "no closed order has an open payment authorization", promise="P12")
