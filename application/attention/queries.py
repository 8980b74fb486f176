"""List the problems that need an operator's attention.

The list covers failed jobs, rejected messages, stalled orders, tripped circuit breakers, overdue deliveries,
requested stock counts and order-specific problems such as payment disputes.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.application.breakers.operator_actions import BreakerControl, BreakerView
from orderwright.application.engine.job_queue_repair import read_views
from orderwright.application.payments.payment_link import payment_link
from orderwright.application.ports.health_queries import Stall
from orderwright.application.ports.store import EventReader
from orderwright.application.projections.query_interface import AttentionRow, ProjectionStatus, ReadModels
from orderwright.application.queries.display_formatting import describe_service, describe_step
from orderwright.application.stock.overdue_deliveries import OverdueDeliveries
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.attention_item import NEEDS_PERSONAL_DATA, Action, ActionName, Condition, Kind
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.stock.attention import NeededTransfer, transfer_item, unknown_sku_item
from orderwright.domain.stored_text import possible_skus, stored_text
from orderwright.domain.streams import order_stream, warehouse_and_sku
from orderwright.domain.text import Text, product
from orderwright.domain.values import Money

MAX_LAG_S = 30.0
"""Beyond this lag of the read model, callers warn that the list is incomplete."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionItem:
    """A problem, the next step in words (`action`) and as values (`actions`), and the CLI command to start with.

    For a circuit breaker, `key` is the service name, and `detail` describes its state.
    """

    kind: Kind
    key: str
    problem: str
    action: str
    actions: tuple[Action, ...]
    command: str
    since: datetime | None
    order_id: str | None = None
    amount: Money | None = None
    dead_letter_id: int | None = None
    detail: str = ""


class AttentionPage(NamedTuple):
    """One page of the needs-attention list. `next` is the cursor of the next page, or None on the last."""

    items: Sequence[AttentionItem]
    next: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class AttentionQuery:
    """Lists open problems. The query time depends on the problems, backorders and deliveries, not on all orders."""

    models: ReadModels
    breakers: BreakerControl
    stall: Callable[[], Stall | None]  # why stock allocation has stalled, if it has
    projections: Callable[[Sequence[str]], Sequence[ProjectionStatus]]
    overdue: Callable[[], OverdueDeliveries]
    suppliers: Mapping[str, str]  # by SKU, a warehouse without tracked stock that supplies it
    store: EventReader
    is_erased: Callable[[str], bool]  # takes the owner of an order's personal data
    known_skus: Callable[[Iterable[str]], Iterable[str]]  # returns those that the product catalog has
    payment_url: str = ""

    def page(self, kind: Kind | None = None, *, limit: int = 50, after: str | None = None) -> AttentionPage:
        """Return `limit` items, newest first. The first page also starts with all breakers.

        Raises `CommandRefused` if `after` is not a cursor.
        """
        stall = self.stall()
        cursor = _parse_cursor(after) if after else None
        rows = self.models.attention(kind, limit=limit + 1, after=cursor, stalled=stall is not None)
        unpaged = []
        if kind in {None, Kind.OVERDUE_DELIVERY}:
            unpaged += self.overdue().items(self.models)
        if kind in {None, Kind.TRANSFER_NEEDED}:
            unpaged += [_transfer_row(need) for need in self.models.needed_transfers()]
        if unpaged:
            rows += [row for row in unpaged if not cursor or _sort_key(row) < cursor]
            rows.sort(key=_sort_key, reverse=True)
        lists_services = not after and kind in {None, Kind.BREAKER}
        breakers = [*self._breaker_items(), *self._outage_items()] if lists_services else []
        completed = [self._with_payment_link(self._with_possible_actions(row)) for row in rows[:limit]]
        items = [*breakers, *(_item(row, stall, self.suppliers) for row in self._with_stored_values(completed))]
        return AttentionPage(items, _cursor(rows[limit - 1]) if len(rows) > limit else None)

    def counts(self) -> dict[Kind, int]:
        """Return the number of items of each kind that has any."""
        counts = self.models.attention_counts(stalled=self.stall() is not None)
        counts[Kind.OVERDUE_DELIVERY] = len(self.overdue().items(self.models))
        counts[Kind.TRANSFER_NEEDED] = len(self.models.needed_transfers())
        counts[Kind.BREAKER] = len(self.breakers.tripped_or_forced()) + len(self.breakers.outages())
        return {kind: counts[kind] for kind in Kind if counts.get(kind)}

    def lag_s(self) -> float:
        """Return the age of the oldest event that the list does not reflect yet."""
        return self.projections(["attention"])[0].lag_s

    def _with_possible_actions(self, row: AttentionRow) -> AttentionRow:
        """Apply what the row cannot know: whether a blocked order can be cancelled, and whether its data was erased."""
        if row.kind == Kind.DISCARDED:  # a discarded dead letter blocks the order
            [view] = read_views(self.store, [row.order_id])
            restore = Action(ActionName.RESTORE_DEAD_LETTER, number=row.dead_letter_id or 0)
            if not view.can_cancel():
                return row._replace(action="Restore it.", actions=(restore,))
            cancel = Action(ActionName.CANCEL_ORDER, row.order_id)
            return row._replace(action="Restore it, or cancel the order.", actions=(restore, cancel))
        if not any(action.name in NEEDS_PERSONAL_DATA for action in row.actions):
            return row
        placed = self.store.read({order_stream(row.order_id): 0})[0].event
        if not self.is_erased(placed.person.owner):
            return row
        [view] = read_views(self.store, [row.order_id])
        for item in order_items(replace(view, is_erased=True)):
            if item.key == row.key:
                return row._replace(action=item.action, actions=item.actions, command=item.command)
        show = Action(ActionName.SHOW_ORDER, row.order_id)  # the projector has yet to remove the row
        return row._replace(action="Check whether it is resolved.", actions=(show,), command=show.command)

    def _with_stored_values(self, rows: list[AttentionRow]) -> list[AttentionRow]:
        """Restore the values of the sentences that the shop connector has stored."""
        candidates = {sku for row in rows if row.kind == Kind.SHOP_SYNC for sku in possible_skus(row.problem)}
        skus = list(self.known_skus(candidates)) if candidates else []
        return [
            row._replace(problem=stored_text(row.problem, skus)) if row.kind == Kind.SHOP_SYNC else row for row in rows
        ]

    def _with_payment_link(self, row: AttentionRow) -> AttentionRow:
        """Add the link that staff can send to a customer. It depends on a setting, so the row does not store it."""
        due = next((action.amount for action in row.actions if action.when is Condition.PAID_ELSEWHERE), None)
        if due is None or not self.payment_url:
            return row
        link = payment_link(self.payment_url, row.order_id, due)
        return row._replace(action=Text(row.action, f" The customer can pay at {link}"))

    def _outage_items(self) -> Iterator[AttentionItem]:
        for name, outage in self.breakers.outages().items():
            service = _service_name(name)
            show = Action(ActionName.SHOW_ORDER, outage.order_id)
            waiting = f"{outage.error}; {format_count(outage.jobs, 'job')} waiting"
            yield AttentionItem(
                kind=Kind.BREAKER,
                key=name,
                problem=Text(f"All calls to {service} have failed since ", outage.since, f": {waiting}"),
                action=f"Check {service} and this order; Orderwright retries automatically.",
                actions=(show,),
                command=show.command,
                since=outage.since,
                order_id=decode_id(outage.order_id),
                detail=Text("closed, but all calls have failed since ", outage.since, f": {waiting}"),
            )

    def _breaker_items(self) -> Iterator[AttentionItem]:
        for breaker in self.breakers.tripped_or_forced():
            name = breaker.dependency
            operator = next((change.who for change in self.breakers.history(name, 1)), "")
            prefix, _, subject = name.partition(":")
            service = _service_name(name)
            advice = f"Check {service}; the breaker closes automatically when it recovers."
            if breaker.forced:
                advice = "Return the breaker to automatic control."
                actions = [Action(ActionName.END_BREAKER_OVERRIDE, service=name)]
            elif prefix == "shop":
                actions = [Action(ActionName.CHECK_SHOP, service=subject)]
            else:
                actions = [Action(ActionName.SHOW_BREAKER, service=name)]
                if order_id := self.breakers.failing_order(name):  # only an order can decrypt the error's message
                    advice += f" The order {decode_id(order_id)} shows the full error."
                    actions.append(Action(ActionName.SHOW_ORDER, order_id))
            state = _describe(breaker, operator)
            yield AttentionItem(
                kind=Kind.BREAKER,
                key=name,
                problem=Text(f"The {name} breaker is ", state),
                action=advice,
                actions=tuple(actions),
                command=actions[0].command,
                since=breaker.since,
                detail=state,
            )


def _service_name(dependency: str) -> str:
    return describe_service(dependency) if ":" in dependency else f"the {dependency} service"


def _describe(breaker: BreakerView, operator: str) -> str:
    """Describe a breaker's state, who set it and why, and how many jobs it blocks."""
    state = f"{'forced ' if breaker.forced else ''}{breaker.state.value.replace('_', '-')}"
    since = Text(" since ", breaker.since) if breaker.since else ""
    until = Text(" until ", breaker.forced_until) if breaker.forced_until else ""
    by = f" by {operator}" if operator else ""
    jobs = format_count(breaker.waiting, "job")
    waiting = "" if breaker.dependency.startswith("shop:") else f"; {jobs} waiting"  # a shop has none
    return Text(state, since, until, f"{by}: {breaker.why}{waiting}")


def _item(row: AttentionRow, stall: Stall | None, suppliers: Mapping[str, str]) -> AttentionItem:  # noqa: PLR0915 - one case per kind
    """Build the item. The kinds below have incomplete rows, in which the meaning of `subject` depends on the kind."""
    kind = Kind(row.kind)
    problem = row.problem
    advice = row.action
    actions = row.actions
    command = row.command
    dead_letter = row.dead_letter_id or 0
    if kind is Kind.DEAD_LETTER:
        job = describe_step(row.step, row.subject) if row.step else f"process a message from {row.subject}"
        problem = f"Could not {job}"
        advice = "Fix the cause and retry it, or discard it."
        if row.step == Step.REFUND:
            advice = "Follow the order's item about this refund, because the customer may already have the money."
        actions = (Action(ActionName.SHOW_DEAD_LETTER, number=dead_letter),)
    elif kind is Kind.DISCARDED:
        problem = f"Could not {describe_step(row.step, row.subject)}, and the failure was discarded"
    elif kind is Kind.UNKNOWN_SKU and row.subject:  # a backordered SKU, not an assumed download
        item = unknown_sku_item(row.order_id, row.subject, suppliers.get(row.subject, ""))
        problem = item.problem
        advice = item.action
        actions = item.actions
    elif kind is Kind.STOCK_CHECK and not row.order_id:
        problem, advice, actions = _count_request(row)
    elif kind is Kind.SHOP_SYNC and row.step == "pending":  # for this kind, that column has the row's decision
        advice = (
            "Import it if its goods must still ship. If they have shipped, complete it in the shop instead. If you "
            "ship it by hand, ignore it and deduct its stock."
        )
        shop_order_id = row.key.removeprefix(f"shop-{row.subject}-")
        names = (ActionName.IMPORT_SHOP_ORDER, ActionName.IGNORE_SHOP_ORDER)
        actions = tuple(Action(name, service=row.subject, item=shop_order_id) for name in names)
    elif kind is Kind.SHOP_SYNC and row.step == "restock":
        advice = "Restock the goods if they are back and sellable. Otherwise count them, which also ends this item."
        shop_order_id = row.key.removeprefix(f"shop-{row.subject}-")
        actions = (Action(ActionName.RESTOCK_SHOP_ORDER, service=row.subject, item=shop_order_id),)
    elif kind is Kind.SHOP_SYNC:
        advice = (
            "Fix the cause; Orderwright then tries again. If you ship the order by hand, first complete it in the "
            "shop, so that it does not ship twice, and deduct its stock."
        )
        actions = (Action(ActionName.SYNC_SHOP, service=row.subject),)
    elif kind is Kind.CUSTOM_STEP and row.step:  # a job, not a refused or timed-out step
        problem, advice, actions = _overdue_call(row)
    elif kind is Kind.STALLED and stall:
        problem = f"Stock is not allocated: {stall.why}"
        advice = "Get stock allocation running again."
        actions = (Action(ActionName.RUN_DOCTOR),)
        command = stall.fix  # it can be an SQL statement or an instruction
    return AttentionItem(
        kind=kind,
        key=row.key,
        problem=problem,
        action=advice,
        actions=actions,
        command=command or actions[0].command,
        since=row.since,
        order_id=decode_id(row.order_id) or None,
        amount=None if row.amount is None else Money(amount=row.amount, currency=row.currency or ""),
        dead_letter_id=row.dead_letter_id,
    )


def _transfer_row(need: NeededTransfer) -> AttentionRow:
    item = transfer_item(need)
    return AttentionRow(
        item.kind, need.order_id, item.key, need.since, item.problem, item.action, item.command, actions=item.actions
    )


def _count_request(row: AttentionRow) -> tuple[str, str, tuple[Action, ...]]:
    """Return the problem, advice and actions of a count that a connected shop or a transfer has made necessary."""
    warehouse, sku = warehouse_and_sku(row.subject)
    actions = (Action(ActionName.COUNT_STOCK, warehouse=warehouse, sku=sku),)
    if row.step:  # for this kind, the query returns the shop's name in that column
        advice = "Count the product. Until then, the shop offers the lower of the two quantities."
        return stored_text(row.problem, [decode_id(sku)]), advice, actions
    delivery = row.problem  # for a transfer, the query returns the delivery ID in that column
    problem = Text(
        "The stock of ", product(decode_id(sku)), f" at {warehouse} may be too high after transfer {delivery}"
    )
    return problem, "Count the SKU there, because some units of the transfer may have been booked twice.", actions


def _overdue_call(row: AttentionRow) -> tuple[str, str, tuple[Action, ...]]:
    dependency, _, worker = row.subject.partition(" ")
    problem = f"The call to {describe_step(row.step, dependency)} has exceeded its time limit and is still running"
    advice = f"If it does not end, restart the process {worker}. Until then, the step is neither repeated nor undone."
    return problem, advice, (Action(ActionName.SHOW_ORDER, row.order_id),)


def _sort_key(row: AttentionRow) -> tuple[datetime, str, str]:
    return row.since.astimezone(UTC), row.order_id, row.key


def _cursor(row: AttentionRow) -> str:
    return f"{row.since.astimezone(UTC):%Y%m%dT%H%M%S.%fZ},{row.key},{row.order_id}"


def _parse_cursor(text: str) -> tuple[datetime, str, str]:
    if text.isprintable() and text.count(",") >= 2:
        since, *key, order_id = text.split(",")  # the key can have a delivery ID with commas
        with suppress(ValueError, OverflowError):
            return datetime.fromisoformat(since).astimezone(UTC), order_id, ",".join(key)
    raise CommandRefused(f"{text!r} is not a page cursor; start from the first page", field="after")
