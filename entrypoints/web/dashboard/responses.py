"""Convert the result of a dashboard view to an HTTP response.

This module adds the template variables that all pages use, and one-time status messages (flash messages).
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import tzinfo
from typing import Any
from urllib.parse import quote, unquote

from werkzeug import Request, Response
from werkzeug.routing import MapAdapter
from werkzeug.utils import redirect

from orderwright.entrypoints.web.dashboard import rendering
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role
from orderwright.entrypoints.web.dashboard.routes import BY_NAME
from orderwright.entrypoints.web.dashboard.views import Page, Redirect

FLASH_COOKIE = "flash"
WARNING_PREFIX = "!"
ORDER_IN_QUERY = "-"
FLASH_MAX_AGE_S = 60
MAX_FLASH_LENGTH = 1_000


@dataclass(slots=True)
class ResponseBuilder:
    """Builds the response to one request. The fields with defaults are set after authentication."""

    request: Request
    urls: MapAdapter
    zone: tzinfo
    user: CurrentUser | None = None
    form_action: str = ""
    protect: Callable[[str], str] = str

    def can_access(self, route: str) -> bool:
        """Return whether the user's role permits this route."""
        return self.user is not None and self.user.role.includes(BY_NAME[route].required_role)

    def url(self, route: str, /, **values: object) -> str:
        """Build the URL of a route.

        Browsers and proxies would normalize an order ID such as `a/../b` in a path, so it moves to the query string.
        """
        if "order_id" in values and {"", ".", ".."} & set(str(values["order_id"]).split("/")):
            values |= {"order_id": ORDER_IN_QUERY, "order": values["order_id"]}
        return self.urls.build(route, values)

    def is_https(self) -> bool:
        """Return whether the browser uses HTTPS. The Origin header shows this even behind a proxy that ends TLS."""
        return self.request.is_secure or self.request.headers.get("Origin", "").startswith("https://")

    def page(self, page: Page) -> Response:
        """Render a page. A successful page also consumes the pending flash message."""
        shows_flash = page.status == 200 and "X-Refresh" not in self.request.headers
        flash = unquote(self.request.cookies.get(FLASH_COOKIE, "")) if shows_flash else ""
        data: Mapping[str, Any] = {
            "url": self.url,
            "current_user": self.user,
            "can_access": self.can_access,
            "required_role": lambda name: BY_NAME[name].required_role,
            "can_reveal": self.user is not None and self.user.role.includes(Role.OPERATE),
            "flash": flash.removeprefix(WARNING_PREFIX),
            "flash_is_warning": flash.startswith(WARNING_PREFIX),
            "form_action": self.form_action,
            "protect": self.protect,
            "args": self.request.args,
            "submitted": {},
            "errors": {},
            **page.data,
        }
        text = rendering.environment(self.zone).get_template(page.template).render(data)
        response = Response(text, page.status, mimetype="text/html")
        if flash:
            response.delete_cookie(FLASH_COOKIE)
        return response

    def redirect(self, result: Redirect) -> Response:
        """Redirect with a flash message, so that reloading the next page does not resubmit the form."""
        response = redirect(self.url(result.route, **result.values), 303)
        message = (WARNING_PREFIX if result.is_warning else "") + self.protect(result.message)[:MAX_FLASH_LENGTH]
        self.set_cookie(response, FLASH_COOKIE, quote(message), max_age=FLASH_MAX_AGE_S)
        return response

    def set_cookie(self, response: Response, name: str, value: str, max_age: int | None = None) -> None:
        """Set an HttpOnly, SameSite=Strict cookie."""
        response.set_cookie(
            name, value, max_age=max_age, secure=self.is_https(), httponly=True, samesite="Strict", path="/"
        )
