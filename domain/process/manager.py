"""The process manager: from all that happened to an order, what should be done next.

`react(view)` is level-triggered: it looks at the whole order and names every piece of work that should exist now. Whoever appends
events computes it before and after; what is new becomes rows of the work list, what is no longer wanted is dropped, in the
append's own transaction. So work cannot be forgotten by a lost message or a crash, a late success after a cancellation starts its
own compensation (an authorized payment of a cancelled order wants a void), and the list can be derived again from the events.

`scheduling.py` has the rules for each step. This module adds one: a dead-lettered run blocks its order until an
operator retries or resolves it. Cancellations, compensations and open calls continue, and a shipped parcel is still
tracked and captured, because its authorization would expire.
"""

from msgspec.structs import replace

from orderwright.domain.process.open_operations import is_open
from orderwright.domain.process.order_view import (
    OrderView,
    Place,
)
from orderwright.domain.process.policy import Policy
from orderwright.domain.process.runs import DesiredRun, RunKey
from orderwright.domain.process.scheduling import desired_runs
from orderwright.domain.process.steps.definitions import DEFINITIONS


def react(view: OrderView, policy: Policy) -> frozenset[DesiredRun]:
    """Every piece of work that should exist for this order now."""
    wants = desired_runs(view, policy)
    dead = failures(view, policy) if view.process.failed else frozenset()
    return wants if not dead else dead | {want for want in wants if _goes_on(view, want.key)}


def failures(view: OrderView, policy: Policy) -> frozenset[DesiredRun]:
    """The dead runs that stop this order. A hold does not make them go away; what settles their matter does."""
    places = {place for place in view.process.failed if DEFINITIONS[place[0]].failure_blocks_order}
    if not places:
        return frozenset()
    free = replace(view, order=replace(view.order, holds={})) if view.order.holds else view
    wants = desired_runs(view, policy) | (desired_runs(free, policy) if free is not view else frozenset())
    return frozenset(want for want in wants if _place(want.key) in places)


def is_stuck(view: OrderView, policy: Policy) -> bool:
    """The order is open and nothing will move it but a person who knows of it from nowhere else; an auditor lists such orders.

    Orders that are held or have a dead letter are on lists of their own; one whose dead letter was discarded is not.
    """
    if view.order.placed is None or view.order.closed or view.order.holds:
        return False
    return all(_place(want.key) in view.process.discarded for want in react(view, policy))


def _goes_on(view: OrderView, key: RunKey) -> bool:
    """What a dead run does not stop: letters, the way out (a hold's timer leads there), what the carrier has, and what was asked for."""
    return DEFINITIONS[key.step].runs_while_blocked or is_open(view, key)


def _place(key: RunKey) -> Place:
    return key.step, key.part, key.ordinal
