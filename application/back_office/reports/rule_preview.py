"""Run a hold rule and the `when` functions of custom steps over past orders, and compare with what happened.

Each order is evaluated as it was at its first fraud check, which is when a worker calls these functions.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from orderwright.application.back_office.custom_steps.definition import CustomStep
from orderwright.application.back_office.custom_steps.functions import select_steps
from orderwright.application.back_office.orders.business_rules import HoldRule
from orderwright.application.back_office.reports.period import Period
from orderwright.application.pipeline.damaged_orders import omitting_damaged_key
from orderwright.application.pipeline.order_views import History, readable, view_of
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.domain.errors import Poison
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import OrderPlaced, RiskAssessed
from orderwright.domain.order.holds import RuleHold, rule_holds
from orderwright.domain.process import OrderView
from orderwright.domain.process.custom_steps.steps import current_subject


class Difference(NamedTuple):
    """One way in which an order would be treated differently. `change` is `error` if a function fails."""

    change: str
    name: str = ""
    reason: str = ""


class OrderPreview(NamedTuple):
    """An order's differences. `skipped` says why the order, or its steps, could not be compared."""

    order_id: str
    placed_at: str
    differences: Sequence[Difference] = ()
    skipped: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RulePreview:
    """Compare the log with `hold_rule` and `steps`. It only reads, and holds one page of orders in memory."""

    store: HistoryStore
    keys: Callable[[], KeyStore]
    hold_rule: HoldRule | None
    steps: Sequence[CustomStep]

    def orders(self, period: Period) -> Iterator[OrderPreview]:
        """Yield every order that was placed in the period, oldest first."""
        for page in read_history(self.store, [OrderPlaced], since=period.start, until=period.end):
            histories = readable(self.store, [placed.event.order_id for placed in page], History.of)
            if self._needs_person():
                self.keys().fetch({placed.event.person.owner for placed in page})
            for placed in page:
                order_id = placed.event.order_id
                preview = OrderPreview(decode_id(order_id), period.format_time(placed.recorded_at))
                if order_id in histories:
                    with omitting_damaged_key(order_id):
                        yield self._compare(preview, order_id, histories[order_id].events)

    def _needs_person(self) -> bool:
        return any(step.when for step in self.steps)

    def _compare(self, preview: OrderPreview, order_id: str, history: Sequence[RecordedEvent]) -> OrderPreview:
        check = next((row for row in history if isinstance(row.event, RiskAssessed)), None)
        if check is None:
            return preview._replace(skipped="no fraud check")
        before = view_of(order_id, [row for row in history if row.position < check.position])
        if check.event.decision == "reject" or before.order.is_ending():
            return preview._replace(skipped="rejected or cancelled at the fraud check")
        # The events of one worker transaction share their command ID.
        rows = [row for row in history if row.position < check.position or row.meta.command_id == check.meta.command_id]
        after = view_of(order_id, rows)
        person = self.keys().decrypt_person(before.placed.person) if self._needs_person() else None
        try:
            differences = list(self._hold_differences(before, after))
            if person is None and self._needs_person():
                return preview._replace(differences=differences, skipped="steps of erased customers")
            selected = {step.name for step in select_steps(self.steps, current_subject(before), person)}
        except Poison as error:
            return preview._replace(differences=[Difference("error", reason=str(error))])
        planned = {step.name for step in after.process.custom_steps.planned}
        differences += [Difference("step added", name) for name in sorted(selected - planned)]
        differences += [Difference("step removed", name) for name in sorted(planned - selected)]
        return preview._replace(differences=differences)

    def _hold_differences(self, before: OrderView, after: OrderView) -> Iterator[Difference]:
        wanted: list[RuleHold] = self.hold_rule(before.order) if self.hold_rule else []
        placed = rule_holds(after.order)
        yield from (Difference("hold added", hold.name, hold.reason) for hold in wanted if hold not in placed)
        yield from (Difference("hold removed", hold.name, hold.reason) for hold in placed if hold not in wanted)
