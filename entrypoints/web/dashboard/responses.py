"""Convert the result of a dashboard view to an HTTP response, and serve the static files.

This module adds the template variables that all pages use, and one-time status messages (flash messages). The Jinja
templates escape HTML in the values that they display, and replace control characters with visible text.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, tzinfo
from functools import cache, partial
from hashlib import sha256
from importlib.resources import files
from typing import Any
from urllib.parse import quote, unquote
from uuid import uuid4

import orjson
from jinja2 import Environment, pass_context
from jinja2.runtime import Context
from markupsafe import Markup
from werkzeug import Request, Response
from werkzeug.exceptions import NotFound
from werkzeug.routing import MapAdapter
from werkzeug.utils import redirect

from orderwright.application.pipeline.damaged_orders import omitted_orders
from orderwright.application.pipeline.queries.display_formatting import counted, format_duration
from orderwright.application.support.files.html_templates import html_environment
from orderwright.application.support.files.text_files import EXCEL_ENCODINGS
from orderwright.domain.text import name_of
from orderwright.domain.values import major_units
from orderwright.entrypoints.web.dashboard import display_text, formatting
from orderwright.entrypoints.web.dashboard.action_buttons import buttons
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role
from orderwright.entrypoints.web.dashboard.routes import BY_NAME
from orderwright.entrypoints.web.dashboard.views import Page, Redirect

FLASH_COOKIE = "flash"
WARNING_PREFIX = "!"
ORDER_IN_QUERY = "-"
FLASH_MAX_AGE_S = 60
MAX_FLASH_LENGTH = 1_000
STATIC_TYPES = {
    "dashboard.css": "text/css",
    "dashboard.js": "text/javascript",
    "icon.svg": "image/svg+xml",
    "pack.css": "text/css",
    "pack.js": "text/javascript",
}


@dataclass(slots=True)
class ResponseBuilder:
    """Builds the response to one request. The fields with defaults are set after authentication."""

    request: Request
    urls: MapAdapter
    zone: tzinfo
    user: CurrentUser | None = None
    form_action: str = ""
    order_id: str = ""
    sends_email: bool = True
    has_manual_labels: bool = False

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
        data: dict[str, Any] = {
            "url": self.url,
            "current_user": self.user,
            "can_access": self.can_access,
            "required_role": lambda name: BY_NAME[name].required_role,
            "can_reveal": self.user is not None and self.user.role.includes(Role.OPERATE),
            "flash": flash.removeprefix(WARNING_PREFIX),
            "flash_is_warning": flash.startswith(WARNING_PREFIX),
            "omitted_orders": omitted_orders().values(),
            "form_action": self.form_action,
            "requested_order": self.order_id,
            "answers_form": self.request.method == "POST" and page.status < 500,  # a reload repeats a failed request
            "sends_email": self.sends_email,
            "has_manual_labels": self.has_manual_labels,
            "args": self.request.args,
            "submitted": {},
            "errors": {},
            **page.data,
        }
        text = _environment(self.zone).get_template(page.template).render(data)
        response = Response(text, page.status, mimetype="text/html")
        if flash:
            response.delete_cookie(FLASH_COOKIE)
        return response

    def redirect(self, result: Redirect) -> Response:
        """Redirect with a flash message, so that reloading the next page does not resubmit the form."""
        response = redirect(self.url(result.route, **result.values), 303)
        omitted = "".join(f" Left out: {failure}." for failure in omitted_orders().values())
        if not (result.message or omitted):
            return response
        text = (formatting.readable(self.zone, result.message) + omitted).lstrip()
        message = (WARNING_PREFIX if result.is_warning or omitted else "") + text[:MAX_FLASH_LENGTH]
        self.set_cookie(response, FLASH_COOKIE, quote(message), max_age=FLASH_MAX_AGE_S)
        return response

    def set_cookie(self, response: Response, name: str, value: str, max_age: int | None = None) -> None:
        """Set an HttpOnly, SameSite=Strict cookie."""
        response.set_cookie(
            name, value, max_age=max_age, secure=self.is_https(), httponly=True, samesite="Strict", path="/"
        )


def static_response(request: Request, name: str) -> Response:
    if name not in STATIC_TYPES:
        raise NotFound
    response = Response(_static_file(name), mimetype=STATIC_TYPES[name])
    response.headers["Cache-Control"] = "no-cache"
    response.set_etag(_version(name))
    return response.make_conditional(request)


def _product_names(context: Context, order_id: str) -> dict[str, str]:
    """Return the page's product names. On a page with several orders, those of this order's lines take precedence."""
    return {**context.get("product_names", {}), **context.get("line_names", {}).get(order_id, {})}


def _time_element(zone: tzinfo, value: datetime | str | None, *, seconds: bool = False) -> Markup:
    """Render a `<time>` element in the shop's time zone. dashboard.js adds the browser's time as a tooltip."""
    if value is None:
        return Markup("")
    when = datetime.fromisoformat(value) if isinstance(value, str) else value
    with suppress(OverflowError):  # a deadline at the end of the year 9999
        when = when.astimezone(zone)
    text = formatting.time(zone, when, seconds=seconds)
    return Markup(f'<time datetime="{when.isoformat(timespec="seconds")}">{text}</time>')  # noqa: S704 - only a date


def _as_json(data: Any) -> str:  # noqa: ANN401 - arbitrary event data
    """Format data as indented JSON."""
    return orjson.dumps(data, default=str, option=orjson.OPT_INDENT_2 | orjson.OPT_NON_STR_KEYS).decode()


@cache
def _static_file(name: str) -> bytes:
    """Read a bundled static file."""
    return files(__package__).joinpath("static", name).read_bytes()


@cache
def _version(name: str) -> str:
    """Return a static file's content hash, for cache busting."""
    return sha256(_static_file(name)).hexdigest()[:12]


@cache
def _environment(zone: tzinfo) -> Environment:
    """Return the shared Jinja environment."""
    env = html_environment(__package__)
    env.filters |= {
        "timestamp": partial(_time_element, zone),
        "duration": format_duration,
        "upper_first": lambda text: text[:1].upper() + text[1:],
        "as_json": _as_json,
        "money": formatting.money,
        "major_units": major_units,
        "counted": counted,
        "day": formatting.day,
        "readable": partial(formatting.readable, zone),
        "shop_words": pass_context(
            lambda context, text, order_id="": formatting.readable(zone, text, _product_names(context, order_id))
        ),
    }
    env.globals["name_of"] = name_of
    env.globals["encodings"] = EXCEL_ENCODINGS
    env.globals |= {"labels": display_text, "buttons": buttons, "version": _version, "new_form_id": lambda: uuid4().hex}
    return env
