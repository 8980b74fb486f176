"""The forms that correct an order's email address and phone number, and send an email again."""

from collections.abc import Mapping

from orderwright.application.back_office.orders.change_contact import ChangeContact
from orderwright.application.back_office.orders.emails import ResendEmail
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.events import ContactChanged
from orderwright.entrypoints.web.dashboard.confirmation import run_command
from orderwright.entrypoints.web.dashboard.form_parsing import note
from orderwright.entrypoints.web.dashboard.outdated_forms import count_events, refuse_outdated
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route, ViewResult, action_routes


def contact_form(name: str, context: RequestContext, order_id: str) -> Page:
    """Show empty fields, so that the form reveals no personal data."""
    view = context.order_view(order_id)
    data = {
        "order_id": order_id,
        "original": decode_id(view.paid_order_id()) if view.returns.link else "",
        "in_shop": view.process.shop.last_read,
        "has_link": bool(context.runtime.settings.customer_url),
    }
    return Page(f"forms/{name}.html", data)


def contact(context: RequestContext, order_id: str) -> ViewResult:
    """Change the fields that are filled in."""
    email = context.request.form.get("email", "").strip() or None
    phone = context.request.form.get("phone", "").strip() or None
    if not (email or phone):
        raise CommandRefused("enter a new email address, a new phone number or both", field="email")
    command = ChangeContact(order_id, email=email, phone=phone, note=note(context.request))
    advice = " Under Emails, you can send earlier emails to the new address." if email else ""
    return run_command(context, command, Redirect(f"Contact details saved.{advice}", "order", {"order_id": order_id}))


def resend(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Queue an email again."""
    done = Redirect("The email is queued again.", "order", {"order_id": order_id})
    return run_command(context, ResendEmail(order_id, number=number), done)


def _current_contact(context: RequestContext, order_id: str) -> dict[str, object]:
    person = context.order(order_id, revealed=True).person
    if not isinstance(person, Mapping):
        return {}
    return {"Email address": person.get("email"), "Phone number": person.get("phone")}


ROUTES = (
    *refuse_outdated(
        action_routes("/contact/<key:order_id>", "contact", contact, contact_form),
        version=lambda context, order_id: count_events(ContactChanged, context, order_id),
        values=_current_contact,
    ),
    Route("/resend/<int:number>/<key:order_id>", "resend", Role.OPERATE, resend, "POST"),
)
