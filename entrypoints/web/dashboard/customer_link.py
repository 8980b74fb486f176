"""What staff do about the customer's page: pass on its link, and lift a lockout after wrong postal codes."""

from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.application.back_office.customer_page.orders import MAX_ATTEMPTS, attempts_key, has_link_expired
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route


def customer_page_state(context: RequestContext, order_id: str) -> str:
    """Return `locked` or `open` for an encoded order ID, or an empty string if the shop has no customer's page."""
    if not context.runtime.settings.customer_url:
        return ""
    return "locked" if context.runtime.web_users().login_attempts(attempts_key(order_id)) >= MAX_ATTEMPTS else "open"


def show_link(context: RequestContext, order_id: str) -> Page:
    """Show a link that works. It grants access, so it has its own page and log entry, and is in no dashboard URL."""
    runtime = context.runtime
    links = CustomerLinks.from_settings(runtime.settings)
    if links is None:
        raise CommandRefused("this shop has no order page for customers")
    order = context.order(order_id)
    if order.is_erased(order.view.placed.person.owner):
        raise CommandRefused("the customer's personal data was erased, so the order has no link")
    history = [event.recorded for event in order.events]
    if has_link_expired(order.view, history, runtime.handler().now(), runtime.settings):
        raise CommandRefused("the customer's link to this order has expired")
    context.log_access(f"customer's link of order {order_id}")
    return Page(
        "customer_link.html", {"order_id": order_id, "link": links.url(order.view.order_id, order.view.link_holder())}
    )


def lift_lockout(context: RequestContext, order_id: str) -> Redirect:
    """Give the customer a new set of attempts, and record who did so."""
    entry = f"customer's page of order {order_id}: lockout lifted"
    key = attempts_key(parse_id(order_id))
    if context.runtime.web_users().lift_lockout(key, MAX_ATTEMPTS, actor=context.user.actor, entry=entry):
        return Redirect("The customer can enter the postal code again.", "order", {"order_id": order_id})
    return Redirect("The customer's page is not locked.", "order", {"order_id": order_id}, is_warning=True)


ROUTES = (
    Route("/customer-link/<key:order_id>", "customer_link", Role.OPERATE, show_link),
    Route("/lift-lockout/<key:order_id>", "lift_lockout", Role.OPERATE, lift_lockout, "POST"),
)
