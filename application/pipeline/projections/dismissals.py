"""Find the dismissals that have ended, by replaying an order's events. Only needs-attention items depend on this."""

from collections.abc import Iterable
from itertools import groupby

from msgspec.structs import replace

from orderwright.application.pipeline.order_views import empty_view
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain.process import OrderView, extend
from orderwright.domain.process.attention.dismissals import (
    dismissals_without_problem,
    endable_dismissals,
    rules_with_hidden_items,
    without_dismissals,
)


def with_current_dismissals(view: OrderView, history: Iterable[RecordedEvent]) -> OrderView:
    """Return the view from which to list the order's items. `history` has the order's events."""
    return without_dismissals(view, ended_dismissals(view, history))


def ended_dismissals(view: OrderView, history: Iterable[RecordedEvent]) -> dict[str, int]:
    """Return the keys whose problem has ended since their latest dismissal, each with the position of that end.

    This checks the order after each command or job, because its state is incomplete between the events of one. To save
    time, it applies only the rules that find a dismissed item now. The position is exact only for those items' keys.
    """
    if not endable_dismissals(view):
        return {}
    rules = rules_with_hidden_items(view)
    ended: dict[str, int] = {}
    past = replace(empty_view(view.order_id), originals=view.originals)
    oldest_first = sorted(history, key=lambda recorded: recorded.position)
    for _, group in groupby(oldest_first, key=lambda recorded: recorded.meta.command_id):
        events = list(group)
        for recorded in events:
            past = extend(past, recorded.stream, [recorded.event])
        keys = dismissals_without_problem(past, rules)
        ended |= dict.fromkeys(keys, events[-1].position)
        past = without_dismissals(past, keys)
    return {key: position for key, position in ended.items() if key not in past.process.dismissed}
