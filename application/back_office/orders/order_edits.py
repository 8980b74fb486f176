"""Describe an order's edits, and what they did to its lines, for the CLI and the dashboard."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

from orderwright.domain.bundles import as_ordered
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.state import Edit
from orderwright.domain.process import OrderView
from orderwright.domain.text import Text
from orderwright.domain.values import Money, OrderLine, Units
from orderwright.domain.variations import display_name


@dataclass(frozen=True, slots=True, kw_only=True)
class EditSummary:
    """An edit as text. `status` is `pending`, `applied` or `refused`, and `reason` explains a refusal."""

    number: int
    status: str
    removed: str
    added: str
    second_payment: str
    reason: str
    by: str
    at: datetime


def edit_summaries(view: OrderView, *, with_names: bool = False) -> list[EditSummary]:
    """Return the order's edits, oldest first. `with_names` puts each product's name before its SKU."""
    names = {number: display_name(line) for number, line in view.placed.lines_by_number().items() if with_names}
    return [
        EditSummary(
            number=edit.request.number,
            status=edit.status,
            removed=_listed(_removed(view, edit), names),
            added=_listed(edit.request.ordered_lines(), names),
            second_payment=_second_payment(view, edit),
            reason=edit.refusal.explanation() if edit.refusal else "",
            by=edit.request.by,
            at=edit.request.at,
        )
        for edit in view.order.edits
    ]


def second_payments(view: OrderView) -> Iterator[tuple[int, str, Money]]:
    """Yield (edit number, `captured`, `failed` or `pending`, amount) for each payment that an edit started."""
    for number, surcharge in view.payment.surcharges.items():
        yield number, surcharge.status if surcharge.is_settled() else "pending", surcharge.amount


def line_changes(view: OrderView) -> dict[int, str]:
    """Return what the applied edits did to each line, such as `1 replaced by edit 2`."""
    origins = {line.number: line.replaces or line.number for line in view.placed.ordered_lines()}
    changes = defaultdict[int, list[str]](list)
    for edit in (edit for edit in view.order.edits if edit.status == "applied"):
        request = edit.request
        removed = _removed(view, edit)
        not_replaced = Counter[int]()  # by the line number before any swap: units removed, less units swapped in
        for units in removed:
            not_replaced[origins[units.line]] += units.quantity
        for line in request.ordered_lines():
            not_replaced[line.replaces] -= line.quantity
            suffix = f" in place of line {line.replaces}" if line.replaces else ""
            changes[line.number].append(f"added by edit {request.number}{suffix}")
        for units in removed:
            verb = "removed" if not_replaced[origins[units.line]] > 0 else "replaced"
            changes[units.line].append(f"{units.quantity} {verb} by edit {request.number}")
    return {number: ", ".join(texts) for number, texts in changes.items()}


def _listed(items: Iterable[Units | OrderLine], names: Mapping[int, str]) -> str:
    texts = []
    for item in items:
        sku = decode_id(item.sku)
        name = display_name(item) if isinstance(item, OrderLine) else names.get(item.line)
        product = f"{name} ({sku})" if names and name else sku
        times = "\N{MULTIPLICATION SIGN}" if names else "x"  # only the dashboard asks for names
        texts.append(f"{item.quantity} {times} {product}")
    return ", ".join(texts)


def _removed(view: OrderView, edit: Edit) -> tuple[Units, ...]:
    return as_ordered(view.placed.bundles, edit.request.units)


def _second_payment(view: OrderView, edit: Edit) -> str:
    request = edit.request
    for number, status, amount in second_payments(view):
        if number == request.number:
            return Text(amount, f" {status}")
    due = Text(view.money(request.due))
    if request.paid_later:
        return Text(due, " payable with the rest of the order")
    if request.paid_by:
        return Text(due, f" paid by {request.paid_by}")
    return Text(due, " pending") if request.token and edit.status == "pending" else ""
