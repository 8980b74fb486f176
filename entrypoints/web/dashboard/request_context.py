"""Define the input and output of dashboard views. A view receives a request context and returns a page or redirect."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from werkzeug import Request, Response

from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.entrypoints.web.dashboard.dependencies import DashboardServices
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestContext:
    """An authenticated and authorized request."""

    request: Request
    user: CurrentUser
    services: DashboardServices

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
        is_automatic = self.services.runtime.settings.show_personal_data and self.has_role(Role.OPERATE)
        return self.reveals_personal_data() or is_automatic

    def log_access(self, what: str) -> None:
        """Log an access to personal data. An automatic refresh repeats an entry at most once an hour.

        The client sets the refresh header, so the header alone never prevents an entry.
        """
        entry = (self.user.actor, what)
        logged = self.services.recent_accesses()
        if "X-Refresh" not in self.request.headers or entry not in logged:
            self.services.users.log_data_access(self.user.actor, [what])
            logged.add(entry)

    def customer_names(self, order_ids: Iterable[str]) -> dict[str, str]:
        """Return the names for a list by order ID, with one log entry. Return none unless it shows personal data."""
        if not self.shows_personal_data():
            return {}
        encoded_ids = [encode_id(order_id) for order_id in order_ids]
        names = self.services.runtime.queries.order_detail.customer_names(encoded_ids)
        if names:
            self.log_access(f"names in the orders {', '.join(names)}")
        return names

    def query_param(self, name: str) -> str | None:
        """Return a query parameter, or None if it is missing or blank."""
        return self.request.args.get(name, "").strip() or None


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
