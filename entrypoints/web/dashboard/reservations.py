"""The dashboard form that releases a stock reservation."""

from orderwright.application.back_office.stock.models import Reservation
from orderwright.application.back_office.stock.reservation_commands import ReleaseReservation
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.confirmation import run_command
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.outdated_forms import refuse_outdated
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes


def form(name: str, context: RequestContext) -> Page:
    """Show the whole reservation, which can have other products than the one whose page links here."""
    reservation = _open_reservation(context)
    names = context.runtime.queries.products.names([line.sku for line in reservation.lines])
    return Page(f"forms/{name}.html", {"reservation": reservation, "names": names, "sku": _value(context, "sku")})


def release(context: RequestContext) -> ViewResult:
    done = Redirect("Reservation released.", "sku", {"sku": _value(context, "sku")})
    return run_command(context, ReleaseReservation(_open_reservation(context).reference), done)


def _open_reservation(context: RequestContext) -> Reservation:
    reservation = context.runtime.queries.reservations.get(parse_id(_value(context, "reference"), "reference"))
    if reservation.order_id:
        raise CommandRefused(f"order {reservation.order_id} has taken this reservation over, so nothing was changed")
    if reservation.status != "open":
        raise CommandRefused("this reservation has already ended, so nothing was changed")
    return reservation


def _current(context: RequestContext) -> dict[str, object]:
    lines = _open_reservation(context).lines
    return {"Reserved": ", ".join(f"{line.quantity} of {line.sku}" for line in lines)}


def _value(context: RequestContext, name: str) -> str:
    return context.request.form.get(name) or context.query_param(name) or ""


ROUTES = refuse_outdated(
    action_routes("/stock/release-reservation", "release_reservation", release, form, Role.OPERATE),
    version=_current,
    values=_current,
)
