"""The WSGI application of the customer's page: rate limit, dispatch, session cookie and security headers.

Each order has one URL, which ends with the link's token. The correct postal code starts a session for that URL, which
shows the address and allows actions. Sessions are signed cookies, so any process can serve any request.
"""

import hmac
import logging
import re
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from ipaddress import IPv6Address
from mimetypes import guess_extension
from threading import Lock
from time import monotonic
from urllib.parse import urlsplit
from wsgiref.types import StartResponse, WSGIEnvironment

from werkzeug import Request, Response
from werkzeug.exceptions import HTTPException
from werkzeug.utils import redirect

from orderwright.application.back_office.customer_page.links import CustomerLinks, redact_tokens
from orderwright.application.back_office.customer_page.orders import CustomerOrders, OpenedOrder
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import CommandRefused, Misconfigured, Transient
from orderwright.domain.order import Service
from orderwright.domain.returns import ReturnReason
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.customer.rendering import Access, PageRenderer
from orderwright.entrypoints.web.trusted_proxy import TrustedProxy

log = get_logger()

MAX_FORM_BYTES = 65_536
COOKIE, SESSION_S = "order-session", 3_600
RATE_WINDOW_S = 60
SECURITY_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; "
    "base-uri 'none'; frame-ancestors 'none'",
    "Cache-Control": "no-store",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "X-Robots-Tag": "noindex, nofollow",
}
_QUANTITY_FIELD = re.compile(r"line-([0-9]{1,6})")


class CustomerApplication:
    """Thread-safe. Invalid settings or templates raise `Misconfigured`. It connects to the database on first use."""

    def __init__(self, runtime: Runtime) -> None:
        settings = runtime.settings
        if (links := CustomerLinks.from_settings(settings)) is None:
            raise Misconfigured("the customer's page requires the settings customer_url and customer_link_keys")
        self._runtime, self._links, self._url = runtime, links, urlsplit(links.base_url)
        self._renderer = PageRenderer(settings)
        self._proxy = TrustedProxy(settings.web_proxy)
        self._limit = _RateLimit(settings.customer_rate_limit)
        logging.getLogger("waitress").addFilter(_redact_record)

    @cached_property
    def _orders(self) -> CustomerOrders:
        runtime = self._runtime
        return CustomerOrders(
            settings=runtime.settings,
            links=self._links,
            handler=runtime.handler(),
            labels=runtime.queries.label_documents,
            promises=runtime.queries.promises(),
            products=runtime.queries.products,
            attempts=runtime.web_users(),
            tracking_url=runtime.queries.tracking_url(),
        )

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        try:
            response = self._dispatch(Request(environ))
        except HTTPException:
            response = self._message("not_found", 404)
        except (Transient, Misconfigured) as error:
            log.warning("the customer's page is unavailable", reason=str(error))
            response = self._message("unavailable", 503)
        except Exception:
            log.exception("customer request failed")
            response = self._message("unavailable", 500)
        for name, value in SECURITY_HEADERS.items():
            response.headers.setdefault(name, value)
        return response(environ, start_response)

    def _dispatch(self, request: Request) -> Response:
        directory, _, name = request.path.rpartition("/")
        if directory not in {"", self._url.path} or request.method not in {"GET", "HEAD", "POST"}:
            return self._message("not_found", 404)
        if asset := self._renderer.assets.get(name):
            return Response(asset.content, mimetype=asset.media_type, headers={"Cache-Control": "max-age=60"})
        if not self._limit.allow(self._proxy.client_ip(request)):
            response = self._message("too_many_requests", 429)
            response.headers["Retry-After"] = str(RATE_WINDOW_S)
            return response
        if (order := self._orders.open(name)) is None:
            return self._message("not_found", 404)
        session = request.cookies.get(COOKIE, "")
        csrf = self._links.sign("form", session) if self._is_session(session, order, name) else ""
        return self._post(request, order, name, csrf) if request.method == "POST" else self._page(order, csrf)

    def _post(self, request: Request, order: OpenedOrder, token: str, csrf: str) -> Response:
        form = request.form
        if (action := form.get("action")) == "unlock":
            return self._unlock(order, token, form.get("postal_code", ""))
        # Without a referrer, browsers send `Origin: null`, so the form proves its origin with a token.
        if not (csrf and hmac.compare_digest(form.get("csrf", "").encode(), csrf.encode())):
            return self._page(order, csrf, "session", 403)
        try:
            if action == "label":
                return self._label(order, form.get("number", 0, type=int))
            if action == "cancel":
                self._orders.cancel(order)
                return redirect(token, 303)
            return self._request_return(request, order, token, csrf)
        except CommandRefused:
            return self._page(
                order, csrf, action if action in {"label", "cancel"} else "return", 409, form.get("reason", "")
            )

    def _unlock(self, order: OpenedOrder, token: str, postal_code: str) -> Response:
        if (outcome := self._orders.check_postal_code(order, postal_code)) != "correct":
            return self._page(order, "", outcome, 403 if outcome == "wrong" else 429)
        response = redirect(f"{token}#manage", 303)
        response.set_cookie(
            COOKIE,
            self._session(order, token, int(order.now.timestamp()) + SESSION_S),
            path=f"{self._url.path}/{token}",
            secure=self._url.scheme == "https",
            httponly=True,
            samesite="Lax",
        )
        return response

    def _request_return(self, request: Request, order: OpenedOrder, token: str, csrf: str) -> Response:
        form = request.form
        try:
            fields = ((_QUANTITY_FIELD.fullmatch(name), text) for name, text in form.items())
            lines = {int(match[1]): int(text) for match, text in fields if match and text and int(text)}
            reason, number = ReturnReason(form.get("reason") or ReturnReason.OTHER), int(form.get("form", ""))
        except ValueError:
            return self._page(order, csrf, "selection", 422, form.get("reason", ""))
        if not lines:
            return self._page(order, csrf, "selection", 422, form.get("reason", ""))
        self._orders.request_return(order, lines, reason, number)
        return redirect(f"{token}#returns", 303)

    def _label(self, order: OpenedOrder, number: int) -> Response:
        label = self._orders.return_label(order, number)
        if label.media_type == "application/zpl":
            raise CommandRefused("the label needs a label printer")
        disposition = f"attachment; filename=return-label{guess_extension(label.media_type)}"
        return Response(label.content, mimetype=label.media_type, headers={"Content-Disposition": disposition})

    def _session(self, order: OpenedOrder, token: str, expires: int) -> str:
        """Return the cookie's value. A change of the postal code ends the session."""
        return f"{expires}.{self._links.sign('session', f'{token}:{expires}:{order.postal_code}')}"

    def _is_session(self, cookie: str, order: OpenedOrder, token: str) -> bool:
        match = re.match(r"[0-9]{1,12}", cookie)
        expires = int(match[0]) if match else 0
        is_signed = hmac.compare_digest(cookie.encode(), self._session(order, token, expires).encode())
        return is_signed and order.now.timestamp() < expires

    def _page(self, order: OpenedOrder, csrf: str, error: str = "", status: int = 200, reason: str = "") -> Response:
        access = Access(
            has_postal_code=bool(order.postal_code),
            csrf=csrf,
            address=order.person.ship_to if csrf and order.view.placed.service is not Service.PICK_UP else None,
            returnable=self._orders.returnable(order),
            return_deadline=self._orders.return_deadline(order),
            return_form=order.view.returns.next_number(),
            return_reason=reason,
            gets_label=bool(order.postal_code) and self._orders.gets_label(order),
            can_cancel=self._orders.can_cancel(order),
            is_locked=not csrf and self._orders.is_locked(order),
        )
        html = self._renderer.order(self._orders.content(order), access, order.view.placed.language, error)
        return Response(html, status, mimetype="text/html")

    def _message(self, name: str, status: int) -> Response:
        return Response(self._renderer.message(name), status, mimetype="text/html")


class _RateLimit:
    """Counts requests by client address in fixed windows. Each window forgets all addresses, which bounds the memory."""

    def __init__(self, limit: int) -> None:
        self._limit, self._lock = limit, Lock()
        self._counts, self._ends_at = Counter[str](), 0.0

    def allow(self, client: str) -> bool:
        with suppress(ValueError):  # one IPv6 client controls a whole /64 network
            address = IPv6Address(client)
            client = str(address.ipv4_mapped or int(address) >> 64)
        with self._lock:
            if monotonic() >= self._ends_at:
                self._counts, self._ends_at = Counter(), monotonic() + RATE_WINDOW_S
            self._counts[client] += 1
            return self._counts[client] <= self._limit


def _redact_record(record: logging.LogRecord) -> bool:
    """Remove tokens from a record of the HTTP server, which logs the path if a client disconnects."""
    record.msg, record.args = redact_tokens(record.getMessage()), ()
    return True
