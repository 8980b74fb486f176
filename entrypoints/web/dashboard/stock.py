"""Dashboard views that list stock levels, and receive, adjust and count stock."""

import csv
import io
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from urllib.parse import parse_qsl, urlencode

from werkzeug.datastructures import ImmutableMultiDict

from orderwright.application.back_office.stock.commands import AdjustStock, ReceiveRest, ReceiveStock
from orderwright.application.back_office.stock.count_stock import CountStock
from orderwright.application.pipeline.commands.result import Effect
from orderwright.application.pipeline.commands.stock_command import StockCommand
from orderwright.application.pipeline.projections.query_interface import DeliveryRow, StockRow
from orderwright.application.support.time_input import parse_time_of_day
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id, validate_id
from orderwright.entrypoints.web.dashboard import formatting, stock_lines
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.form_parsing import (
    parse_id,
    required_number,
    required_reason,
)
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route, ViewResult, action_routes

PAGE_SIZE = 100
MAX_NAME_MATCHES = 1_000
MAX_QUANTITY = 999_999_999


def index(context: RequestContext) -> Page:
    """List stock by warehouse and SKU, with keyset pagination."""
    queries = context.runtime.queries
    filters = {name: value for name in ("name", "sku", "warehouse") if (value := context.query_param(name))}
    cursor = {name: value for name in ("after_warehouse", "after") if (value := context.query_param(name))}
    after = None
    if "after_warehouse" in cursor and "after" in cursor:
        after = cursor["after_warehouse"], parse_id(cursor["after"], "sku")
    sku = parse_id(filters["sku"], "sku") if "sku" in filters else None
    skus = skus_by_name(context)
    rows = queries.stock.levels(sku=sku, skus=skus, warehouse=filters.get("warehouse"), after=after, limit=PAGE_SIZE)
    next_page = None
    if len(rows) == PAGE_SIZE:
        next_page = filters | {"after_warehouse": rows[-1].warehouse, "after": rows[-1].sku}
    parents = queries.products.parents(row.sku for row in rows)
    data = {"filters": filters, "this_page": filters | cursor, "next_page": next_page, "parents": parents}
    can_transfer = len(configured_warehouses(context)) > 1
    return Page("stock.html", {**data, **named_rows(context, rows, skus), "can_transfer": can_transfer})


def skus_by_name(context: RequestContext) -> list[str] | None:
    """Return the encoded SKUs that match the `name` filter, or None without that filter."""
    text = context.query_param("name")
    if text is None:
        return None
    return [encode_id(sku) for sku in context.runtime.queries.products.search(text, MAX_NAME_MATCHES)]


def named_rows(
    context: RequestContext, rows: Sequence[StockRow | DeliveryRow], matches: list[str] | None
) -> dict[str, object]:
    """Return a list's rows with their products' names, and whether the name filter may have more `matches`."""
    names = context.runtime.queries.products.names(row.sku for row in rows)
    return {"rows": rows, "names": names, "has_more_matches": len(matches or ()) == MAX_NAME_MATCHES}


def change_form(name: str, context: RequestContext) -> Page:
    """Show a form that changes stock. A row's link may name a warehouse that is no longer configured."""
    linked = context.request.form.get("warehouse") or context.query_param("warehouse")
    configured = configured_warehouses(context)
    outstanding = _outstanding_rows(context) if context.query_param("all") else []
    data = {
        "warehouses": list(dict.fromkeys(filter(None, [*configured, linked]))),
        "destinations": configured,
        "zone": context.runtime.settings.zone,
        "limit": stock_lines.LIMIT,
        "max_bytes": stock_lines.MAX_BYTES,
        "outstanding_lines": _as_lines(outstanding) if context.query_param("all") else "",
        "rests": context.query_param("rests") or rest_parts(outstanding),
    }
    return Page(f"forms/{name}.html", data)


def receive(context: RequestContext) -> ViewResult:
    """Add delivered units to stock, once per delivery ID and part ID."""
    form = context.request.form
    delivery = form.get("delivery", "").strip()
    part = form.get("part", "").strip()
    rests = dict(parse_qsl(form.get("rests", "")))  # see `rest_parts`

    def create(warehouse: str, sku: str, quantity: int) -> ReceiveStock:
        rest = rests.get(f"{delivery} {sku} {quantity}")
        if rest and not part:
            return ReceiveRest(warehouse, sku, quantity, delivery=delivery, part=rest)
        return ReceiveStock(warehouse, sku, quantity, delivery=delivery, part=part)

    if stock_lines.has_lines(context):
        subject = f"Delivery {delivery}, part {part}" if part else f"Delivery {delivery}"
        action = f"Add {{units}} at {_lines_warehouse(context)}"
        return stock_lines.StockLines(context, create, subject, action, reads_names=True).confirm("Stock received.")
    command = create(*stock_item(context))
    repeat = CommandRefused(
        "these units were already received under this delivery ID; if more have arrived, enter their delivery note number",
        field="part",
    )
    return confirm_change(context, command, f"Delivery {command.delivery}", "Stock received.", repeat)


def adjust(context: RequestContext) -> ViewResult:
    """Add found units or write off lost ones."""
    warehouse, sku, quantity = stock_item(context)
    sign = {"add": 1, "remove": -1}.get(context.request.form.get("direction", ""))
    if sign is None:
        raise CommandRefused(
            "the type of stock adjustment is missing; choose whether to add the units to stock or write them off",
            field="direction",
        )
    command = AdjustStock(warehouse, sku, sign * quantity, reason=required_reason(context.request))
    return confirm_change(context, command, "Stock adjustment", "Stock adjusted.")


def count(context: RequestContext) -> ViewResult:
    """Set the stock on hand to a counted quantity."""
    form = context.request.form
    at = _count_time(context)
    included = {"yes": True, "no": False}.get(form.get("packed_included", ""))
    kind = CountStock if form.get("at", "").strip() else _UndatedCount
    create = partial(kind, at=at, packed_included=included)
    time = formatting.time(context.runtime.settings.zone, at)
    has_picked = bool(form.get("picked", "").strip())
    if stock_lines.has_lines(context):
        if has_picked:
            raise CommandRefused("this applies to one SKU; add picked units to their lines instead", field="picked")
        action = f"Record a count of {{units}} at {_lines_warehouse(context)}"
        lines = stock_lines.StockLines(context, create, f"Counted on {time}", action, is_count=True)
        return lines.confirm("Stock counted.")
    command = create(*stock_item(context, minimum=0))
    details = []
    if has_picked:
        if included:
            raise CommandRefused("clear this number, or answer that you left these units out", field="picked")
        picked = required_number(context.request, "picked", minimum=0, maximum=MAX_QUANTITY)
        details.append(f"You counted {command.quantity}, and {picked} more were picked or packed for orders.")
        command = replace(command, quantity=command.quantity + picked, packed_included=True)
    _, current = context.runtime.handler().stock_handler(actor="", key="", dry_run=True).context([command])
    stock_lines.ask_about_picked_units([command], current)
    return confirm_command(
        context,
        command,
        Redirect("Stock counted.", "stock", {"sku": command.sku}),
        subject=f"{command.sku} at {command.warehouse}, counted at {time}",
        action=f"Record a count of {command.quantity}",
        warning=_warehouse_warning(context, command),
        details=details,
        explain=_losing_orders,
        needs_review=lambda effect: bool(effect.stock) or stock_lines.starts_tracking([command], current),
    )


def configured_warehouses(context: RequestContext) -> list[str]:
    """Return the IDs of the warehouses that ship orders."""
    return [warehouse.id for warehouse in context.runtime.settings.warehouses]


def stock_item(context: RequestContext, *, minimum: int = 1) -> tuple[str, str, int]:
    """Parse the warehouse, SKU and quantity."""
    quantity = required_number(context.request, "quantity", minimum=minimum, maximum=MAX_QUANTITY)
    return context.request.form.get("warehouse", ""), context.request.form.get("sku", "").strip(), quantity


def confirm_change(
    context: RequestContext, command: StockCommand, subject: str, success: str, repeat: CommandRefused | None = None
) -> ViewResult:
    """Run a command after a preview that shows the resulting stock on hand, then list the SKU's stock."""
    done, warning = Redirect(success, "stock", {"sku": command.sku}), stock_warning(context, command)

    def explain(effect: Effect) -> list[tuple[str, str]]:
        handler = context.runtime.handler().stock_handler(actor=context.user.actor, key="", dry_run=True)
        [resolved] = handler.resolved([command])
        _, current = handler.context([resolved])
        before = current.stock[resolved.stream()].on_hand
        after = before + sum(change.quantity for change in effect.stock if change.warehouse == command.warehouse)
        return [(f"On hand at {command.warehouse}", f"{before} → {after}"), *_losing_orders(effect)]

    return confirm_command(context, command, done, subject=subject, warning=warning, explain=explain, repeat=repeat)


def stock_warning(context: RequestContext, command: StockCommand) -> str:
    """Warn of a SKU or warehouse that may be mistyped."""
    sku = parse_id(command.sku, "sku")
    levels = context.runtime.queries.stock.levels(sku=sku, warehouse=command.warehouse, limit=1)
    new = "" if levels else f"{command.sku} is new at {command.warehouse}: check its spelling."
    return new + _warehouse_warning(context, command)


def rest_parts(rows: Sequence[DeliveryRow]) -> str:
    """Return the part IDs for the rest of each partly received row, encoded for the receipt form.

    The first receipt may have used the delivery ID alone, so its rest needs a part ID. Every form for the same rest
    gets the same one, and therefore books it only once. Any other quantity could repeat an earlier receipt.
    """
    partly_received = [row for row in rows if row.outstanding < row.quantity]
    return urlencode(
        {f"{row.delivery} {row.sku} {row.outstanding}": f"rest of {row.quantity}" for row in partly_received}
    )


def _outstanding_rows(context: RequestContext) -> Sequence[DeliveryRow]:
    """Return the units that the linked delivery still has to bring to the linked warehouse."""
    return context.runtime.queries.stock.deliveries(
        warehouse=validate_id(context.query_param("warehouse") or "", "warehouse"),
        delivery=validate_id(context.query_param("delivery") or "", "delivery"),
    )


def _as_lines(rows: Sequence[DeliveryRow]) -> str:
    text = io.StringIO()
    writer = csv.writer(text, delimiter="\t", lineterminator="\n")
    writer.writerow(("SKU", "Quantity"))
    writer.writerows((row.sku, row.outstanding) for row in rows)
    return text.getvalue()


def _lines_warehouse(context: RequestContext) -> str:
    """Return the form's warehouse. As in the CLI's counts, many lines need one that can ship them."""
    warehouse = context.request.form.get("warehouse", "")
    if warehouse not in configured_warehouses(context):
        raise CommandRefused("select a warehouse that ships orders", field="warehouse")
    return warehouse


def _warehouse_warning(context: RequestContext, command: StockCommand) -> str:
    if command.warehouse in configured_warehouses(context):
        return ""
    return f" {command.warehouse} is not a configured warehouse, so no order ships from it."


class _UndatedCount(CountStock):
    """A count for which staff entered no time. Its `at` is only that of the first preview."""

    def is_dated(self) -> bool:
        return False


def _count_time(context: RequestContext) -> datetime:
    """Return the entered time, or else that of the first preview, so that a later shipment is not counted twice."""
    request, runtime = context.request, context.runtime
    text = request.form.get("at", "").strip() or request.form.get("previewed_at") or runtime.queries.now().isoformat()
    request.form = ImmutableMultiDict({**request.form.to_dict(), "previewed_at": text})  # the preview resubmits it
    return parse_time_of_day(text, runtime.settings.zone, field="at")


def _losing_orders(effect: Effect) -> list[tuple[str, str]]:
    if effect.other_orders and any(change.quantity < 0 for change in effect.stock):
        return [("These orders lose units", ", ".join(effect.other_orders))]
    return []


ROUTES = (
    Route("/stock", "stock", Role.LOOK, index),
    *action_routes("/stock/receive", "receive", receive, change_form, Role.WAREHOUSE),
    *action_routes("/stock/adjust", "adjust", adjust, change_form, Role.WAREHOUSE),
    *action_routes("/stock/count", "count", count, change_form, Role.WAREHOUSE),
)
