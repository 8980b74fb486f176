"""Run the statements of `attention.sql` for the sources of the needs-attention list."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Any, Generic, NamedTuple, TypeVar

from msgspec import convert

from orderwright.application.pipeline.projections import attention_rows as rows
from orderwright.domain.process.core.attention_item import Action, Kind
from orderwright.domain.process.core.job_meanings import FIRST_LABEL_CHECK
from orderwright.domain.process.stock.attention import NeededTransfer
from orderwright.domain.text import Part, Text
from orderwright.domain.values import Money
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

Row = TypeVar("Row", bound=NamedTuple)

_SQL = load("attention")
_ITEM_COLUMNS = (
    "kind",
    "order_id",
    "key",
    "since",
    "problem",
    "action",
    "command",
    "actions",
    "parts",
    "amount",
    "currency",
)


@dataclass(frozen=True, slots=True)
class _PagedStatement(Generic[Row]):
    """Pages and counts a statement that has the columns `kind`, `order_id`, `key` and `since`, besides `columns`."""

    database: Database
    statement: bytes
    columns: Sequence[str]
    make_row: Callable[[Sequence[Any]], Row]
    arguments: Mapping[str, object]

    def page(self, request: rows.PageRequest) -> list[Row]:
        since, order, key = request.after or (None, "", "")
        page = {"kind": request.kind, "limit": request.limit, "since": since, "order": order, "key": key}
        page["with_damaged"] = request.with_damaged
        template = _SQL["page"].replace(b"{columns}", ", ".join(self.columns).encode())
        return [self.make_row(row) for row in self._run(template, page)]

    def counts(self) -> dict[Kind, int]:
        return {Kind(kind): count for kind, count in self._run(_SQL["counts"], {})}

    def _run(self, template: bytes, arguments: Mapping[str, object]) -> Sequence[Any]:
        # Not prepared, because the best plan depends on the arguments and on the sizes of the tables.
        statement = _listed(template, self.statement)
        return self.database.rows(statement, {**self.arguments, **arguments}, prepare=False)


class AttentionRowQueries:
    """Implements `AttentionRows`. `supplied` are the SKUs of untracked warehouses."""

    def __init__(self, database: Database, supplied: list[str], overdue_after_s: float) -> None:
        self._database = database
        self._supplied = supplied
        self._overdue_after_s = overdue_after_s

    def order_items(self) -> rows.PagedRows[rows.OrderItemRow]:
        return _PagedStatement(self._database, _SQL["order_items"], _ITEM_COLUMNS, _order_item, {})

    def damaged_orders(self) -> rows.PagedRows[rows.DamagedOrderRow]:
        return self._paged("damaged_orders", rows.DamagedOrderRow)

    def dead_letters(self) -> rows.PagedRows[rows.DeadLetterRow]:
        return self._paged("dead_letters", rows.DeadLetterRow, first_label_check=FIRST_LABEL_CHECK)

    def overdue_calls(self) -> rows.PagedRows[rows.OverdueCallRow]:
        return self._paged("overdue_calls", rows.OverdueCallRow)

    def missing_steps(self) -> rows.PagedRows[rows.MissingStepRow]:
        return self._paged("missing_steps", rows.MissingStepRow)

    def unallocated_orders(self) -> rows.PagedRows[rows.UnallocatedRow]:
        return self._paged("unallocated_orders", rows.UnallocatedRow)

    def unknown_skus(self) -> rows.PagedRows[rows.UnknownSkuRow]:
        return self._paged("unknown_skus", rows.UnknownSkuRow, supplied=self._supplied)

    def shop_orders(self) -> rows.PagedRows[rows.ShopOrderRow]:
        return self._paged("shop_orders", rows.ShopOrderRow)

    def transfer_counts(self) -> rows.PagedRows[rows.TransferCountRow]:
        return self._paged("transfer_counts", rows.TransferCountRow)

    def shop_counts(self) -> rows.PagedRows[rows.ShopCountRow]:
        return self._paged("shop_counts", rows.ShopCountRow)

    def late_parcels(self) -> rows.PagedRows[rows.LateParcelRow]:
        return self._paged("late_parcels", rows.LateParcelRow, overdue_after_s=self._overdue_after_s)

    def late_parcels_of(self, order_id: str) -> list[rows.LateParcelRow]:
        statement = _SQL["late_parcels_of_order"].replace(b"{late_parcels}", _SQL["late_parcels"])
        arguments = {"order": order_id, "overdue_after_s": self._overdue_after_s}
        return [rows.LateParcelRow(*row) for row in self._database.rows(statement, arguments, prepare=False)]

    def overdue_deliveries(self, today: date, sent_before: datetime) -> list[rows.OverdueRow]:
        """Return the deliveries with a date before `today`, and the undated transfers that left before `sent_before`."""
        arguments = {"today": today, "sent_before": sent_before}
        found = self._database.rows(_SQL["overdue_deliveries"], arguments, prepare=False)
        return [rows.OverdueRow(*row) for row in found]

    def needed_transfers(self) -> list[NeededTransfer]:
        """Return the backorders that only one warehouse may fill, while another has the stock."""
        statement = _listed(_SQL["listed_transfers"], _SQL["needed_transfers"])
        return [NeededTransfer(*row) for row in self._database.rows(statement, prepare=False)]

    def _paged(self, name: str, row_type: type[Row], **arguments: object) -> _PagedStatement[Row]:
        """Return the rows of a statement that has a column for each field of `row_type`."""
        return _PagedStatement(self._database, _SQL[name], row_type._fields, row_type._make, arguments)


def _listed(template: bytes, source: bytes) -> bytes:
    """Complete a statement that selects from a source, without the items that an order's damage replaces."""
    return template.replace(b"{source}", source).replace(b"{damaged_orders}", _SQL["damaged_orders"])


def _order_item(columns: Sequence[Any]) -> rows.OrderItemRow:
    kind, order_id, key, since, problem, action, command, actions, parts, amount, currency = columns
    texts = {column: Text(*items) for column, items in convert(parts or {}, dict[str, list[Part]]).items()}
    return rows.OrderItemRow(
        kind=Kind(kind),
        order_id=order_id,
        key=key,
        since=since,
        problem=texts.get("problem", problem),
        action=texts.get("action", action),
        command=command,
        actions=convert(actions, tuple[Action, ...]),
        amount=None if amount is None else Money(amount=amount, currency=currency),
    )
