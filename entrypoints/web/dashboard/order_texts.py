"""The form that changes the personalization of an order's lines, its note and its gift message."""

from orderwright.application.back_office.orders.change_texts import ChangeTexts
from orderwright.domain.bundles import as_ordered
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.events import TextsChanged
from orderwright.domain.process import OrderView
from orderwright.entrypoints.web.dashboard.confirmation import run_command
from orderwright.entrypoints.web.dashboard.form_parsing import note
from orderwright.entrypoints.web.dashboard.outdated_forms import count_events, refuse_outdated
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes


def texts_form(name: str, context: RequestContext, order_id: str) -> Page:
    """Show empty fields, so that the form reveals no personal data."""
    view = context.order_view(order_id)
    data = {"order_id": order_id, "lines": _unshipped_lines(view), "in_shop": view.process.shop.last_read}
    return Page(f"forms/{name}.html", data)


def change_texts(context: RequestContext, order_id: str) -> ViewResult:
    """Change the texts that are filled in, and remove those whose box is checked."""
    numbers = context.order_view(order_id).placed.lines_by_number()
    lines = {number: text for number in numbers if (text := _entered(context, f"text-{number}")) is not None}
    order_note = _entered(context, "order_note")
    gift_message = _entered(context, "gift_message")
    if not lines and order_note is None and gift_message is None:
        raise CommandRefused("enter at least one new text", field="lines")
    command = ChangeTexts(
        order_id, lines=lines, order_note=order_note, gift_message=gift_message, note=note(context.request)
    )
    return run_command(context, command, Redirect("Texts saved.", "order", {"order_id": order_id}))


def _entered(context: RequestContext, name: str) -> str | None:
    """Return the new text, an empty string to remove the text, or None to keep it."""
    form = context.request.form
    text = form.get(name, "").strip()
    if f"remove-{name}" not in form:
        return text or None
    if text:
        raise CommandRefused("either enter a new text or remove the text, not both", field=name)
    return ""


def _unshipped_lines(view: OrderView) -> dict[int, str]:
    """Return the names of the lines whose text can change, by number."""
    lines = view.placed.lines_by_number()
    units = as_ordered(view.placed.bundles, open_units(view.order, view.handed_over()))
    return {item.line: lines[item.line].name or decode_id(item.sku) for item in units}


def _current_texts(context: RequestContext, order_id: str) -> dict[str, str]:
    placed = context.order_view(order_id).placed
    person = context.runtime.queries.pick_list.keys().decrypt_person(placed.person)
    if person is None:
        return {}
    context.log_access(f"order {order_id}")
    lines = {f"Line {number}": text for number, text in placed.line_texts(person).items()}
    return {**lines, "Note from the customer": person.note, "Gift message": person.gift_message}


ROUTES = refuse_outdated(
    action_routes("/texts/<key:order_id>", "texts", change_texts, texts_form),
    version=lambda context, order_id: count_events(TextsChanged, context, order_id),
    values=_current_texts,
)
