"""The types with which each feature declares its dashboard views and their routes.

A view receives a request context and returns a page or redirect. Routes that change data use POST.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from werkzeug import Request, Response

from orderwright.application.back_office.doctor.pipeline_overview import SHORT_TTL_S
from orderwright.application.back_office.orders.order_detail import OrderDetail
from orderwright.application.back_office.payments.corrections import read_open_excess
from orderwright.application.support.concurrency.ttl_cache import TtlCache
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process import OrderView
from orderwright.domain.redaction import redact_repr
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role

if TYPE_CHECKING:
    from orderwright.application.back_office.shipping.label_and_slip_batches import PrintBatchBuilder


class Caches:
    """The short-lived values that all request threads share."""

    def __init__(self, runtime: Runtime) -> None:
        self.attention_counts = TtlCache(SHORT_TTL_S, lambda: runtime.queries.attention.counts())  # noqa: PLW0108 - connects on first use
        self.shops = TtlCache(SHORT_TTL_S, runtime.queries.shops)
        self.recent_accesses = TtlCache(3_600, set[tuple[str, str]])


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestContext:
    """An authenticated and authorized request. The runtime creates each service on first use and then reuses it."""

    request: Request
    user: CurrentUser
    runtime: Runtime
    caches: Caches
    precondition: Callable[[], None] = lambda: None
    """Raises if the submitted form is outdated. `outdated_forms` sets it."""

    @property
    def sends_email(self) -> bool:
        """Whether the shop sends emails to its customers."""
        return self.runtime.settings.mail_service != "none"

    @property
    def has_manual_labels(self) -> bool:
        """Whether staff buy the labels in a carrier's portal."""
        return self.runtime.settings.carrier_service == "manual"

    def has_role(self, role: Role) -> bool:
        """Return whether the user's role includes `role`."""
        return self.user.role.includes(role)

    def reveals_personal_data(self) -> bool:
        """Return whether the user asked for personal data. Raise `CommandRefused` if the role forbids it."""
        requested = self.query_param("reveal") is not None
        if requested and not self.has_role(Role.OPERATE):
            raise CommandRefused("viewing personal data requires the operate role")
        return requested

    def shows_personal_data(self) -> bool:
        """Return whether orders and lists show personal data: on request, or at once with `show_personal_data`."""
        is_automatic = self.runtime.settings.show_personal_data and self.has_role(Role.OPERATE)
        return self.reveals_personal_data() or is_automatic

    def log_access(self, what: str) -> None:
        """Log an access to personal data. An automatic refresh repeats an entry at most once an hour.

        The client sets the refresh header, so the header alone never prevents an entry.
        """
        entry = (self.user.actor, what)
        logged = self.caches.recent_accesses()
        if "X-Refresh" not in self.request.headers or entry not in logged:
            self.runtime.web_users().log_data_access(self.user.actor, [what])
            logged.add(entry)

    def customer_names(self, order_ids: Iterable[str], *, with_company: bool = False) -> dict[str, str]:
        """Return the names for a list by order ID, with one log entry. Return none unless it shows personal data."""
        if not self.shows_personal_data():
            return {}
        encoded_ids = [encode_id(order_id) for order_id in order_ids]
        names = self.runtime.queries.order_detail.customer_names(encoded_ids, with_company=with_company)
        if names:
            self.log_access(f"names in the orders {', '.join(names)}")
        return names

    def order(self, order_id: str, *, revealed: bool = False) -> OrderDetail:
        """Load an order, given the ID in a URL. With `revealed`, include its personal data and log the access."""
        order = self.runtime.queries.order_detail.get(parse_id(order_id), personal_data=revealed)
        if revealed:
            self.log_access(f"order {order.summary.order_id}")
        return order

    def open_excess(self, view: OrderView) -> int:
        """Return the excess that staff can keep."""
        return read_open_excess(self.runtime.handler(), view)

    def order_view(self, order_id: str) -> OrderView:
        """Load only the state of an order, as a command sees it."""
        return self.runtime.handler().load_order(parse_id(order_id)).view

    def currency(self, order_id: str) -> str:
        """Return the currency of an order."""
        return self.runtime.handler().currency(parse_id(order_id))

    def print_batches(self) -> "PrintBatchBuilder":
        """Return the builder of label and packing slip files."""
        builder = self.runtime.queries.print_batches(self.runtime.web_users().log_data_access)
        return replace(builder, records_printing=self.request.method != "HEAD")

    def query_param(self, name: str) -> str | None:
        """Return a query parameter, or None if it is missing or blank."""
        return self.request.args.get(name, "").strip() or None


@redact_repr("data")
@dataclass(frozen=True, slots=True)
class Page:
    """A template with its data."""

    template: str
    data: Mapping[str, Any] = field(default_factory=dict)
    status: int = 200


@dataclass(frozen=True, slots=True)
class Redirect:
    """A redirect to `route` that shows `message` once on the next page."""

    message: str
    route: str
    values: Mapping[str, Any] = field(default_factory=dict)
    is_warning: bool = False


ViewResult = Page | Redirect | Response


class Route(NamedTuple):
    """A route. `view` receives a `RequestContext` and the path parameters. `form` redisplays rejected input."""

    path: str
    name: str
    required_role: Role
    view: Callable[..., ViewResult]
    method: str = "GET"
    form: Callable[..., Page] | None = None


def action_routes(
    path: str, name: str, view: Callable[..., ViewResult], form: Callable[..., Page], role: Role = Role.OPERATE
) -> tuple[Route, Route]:
    """Return the routes that show and submit an action's form. `form` takes the action's name first."""
    show = partial(form, name)
    return Route(path, f"{name}_form", role, show), Route(path, name, role, view, "POST", show)
