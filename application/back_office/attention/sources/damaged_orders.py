"""The one item of an order whose stored data is damaged. It replaces the order's other items, which need that data."""

from collections.abc import Iterator, Mapping

from orderwright.application.back_office.attention.source import AttentionItem, Source
from orderwright.application.pipeline.projections.attention_rows import PageRequest
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import Action, ActionName, Kind

_ADVICE = (
    'Ask an administrator to follow "Repair a damaged order" in the runbook, which restores the event or key from a '
    "backup, or to finish an upgrade that is under way. Until then, lists and totals can lack this order or show an "
    "earlier state."
)


class DamagedOrders(Source):
    """The orders that a projection or a webhook endpoint has set aside, or whose job failed on a damaged key."""

    kinds = frozenset({Kind.DAMAGED_ORDER})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        check = Action(ActionName.RUN_DOCTOR)
        for row in self.context.rows.damaged_orders().page(request):
            yield AttentionItem(
                kind=Kind.DAMAGED_ORDER,
                key=row.key,
                problem=f"Set aside, because {row.reason}",
                action=_ADVICE,
                actions=(check,),
                command=check.command,
                since=row.since,
                order_id=decode_id(row.order_id),
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.damaged_orders().counts()
