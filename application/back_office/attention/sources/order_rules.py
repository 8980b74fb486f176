"""The items that follow from an order's events, such as a dispute or a hold."""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from orderwright.application.back_office.attention.source import AttentionItem, Source
from orderwright.application.back_office.payments.payment_link import payment_link
from orderwright.application.pipeline.order_views import History, read_originals, readable
from orderwright.application.pipeline.projections.attention_rows import OrderItemRow, PageRequest
from orderwright.application.pipeline.projections.dismissals import with_current_dismissals
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import (
    NEEDS_PERSONAL_DATA,
    Action,
    ActionName,
    Condition,
    Item,
    Kind,
)
from orderwright.domain.process.shipping.goods_checks import awaits_packer, open_checks
from orderwright.domain.text import Text


class OrderRules(Source):
    """The list reads the `attention` read model. One order's items come from its events, so they never lag."""

    kinds = frozenset(Kind)  # a rule may use any kind

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        for stored in self.context.rows.order_items().page(request):
            row = self._after_erasure(stored)
            yield AttentionItem(
                kind=row.kind,
                key=row.key,
                problem=row.problem,
                action=self._advice_with_payment_link(row),
                actions=row.actions,
                command=row.command,
                since=row.since,
                order_id=decode_id(row.order_id),
                amount=row.amount,
            )

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.order_items().counts()

    def of_order(self, view: OrderView) -> list[Item]:
        items = order_items(view)
        if items and self.context.is_erased(view.placed.person.owner):
            return order_items(replace(view, is_erased=True))
        return items

    @staticmethod
    def dismissible_keys(view: OrderView) -> Iterator[str]:
        """Also yield the checks that await the packer, which are not listed."""
        yield from (item.key for item in order_items(view) if item.dismissible)
        for number in view.fulfillments:
            yield from (check.key for check in open_checks(view, number) if awaits_packer(view, check))

    def _after_erasure(self, row: OrderItemRow) -> OrderItemRow:
        """Remove the actions that need erased data. An erasure is not an event, so the read model cannot do so."""
        if not any(action.name in NEEDS_PERSONAL_DATA for action in row.actions):
            return row
        history = readable(self.context.store, [row.order_id], History.of).get(row.order_id)
        if not (history and self.context.is_erased(history.view.placed.person.owner)):
            return row
        view = with_current_dismissals(read_originals(self.context.store, history.view), history.events)
        for item in order_items(replace(view, is_erased=True)):
            if item.key == row.key:
                return row._replace(action=item.action, actions=item.actions, command=item.command)
        show = Action(ActionName.SHOW_ORDER, row.order_id)  # the projector has yet to remove the row
        return row._replace(action="Check whether it is resolved.", actions=(show,), command=show.command)

    def _advice_with_payment_link(self, row: OrderItemRow) -> str:
        """Add the link that staff can send to a customer. It depends on a setting, so the row does not store it."""
        due = next((action.amount for action in row.actions if action.when is Condition.PAID_ELSEWHERE), None)
        if due is None or not self.context.payment_url:
            return row.action
        link = payment_link(self.context.payment_url, row.order_id, due)
        return Text(row.action, f" The customer can pay at {link}")
