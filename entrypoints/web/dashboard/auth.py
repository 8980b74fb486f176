"""Authenticate dashboard requests, and sign users in and out.

The server uses the first of these credentials that a request has:

1. A username header set by a trusted reverse proxy.
2. A valid session cookie.
3. The access key that the server prints at startup.

The access key works only from localhost. It stops working when the first user account is created.

The server also requires credentials from localhost. A local reverse proxy may be forwarding a remote request, or a
malicious website may be sending the request through the user's browser.
"""

import hashlib
import secrets
from typing import TYPE_CHECKING
from urllib.parse import quote, urlsplit

from werkzeug import Request, Response
from werkzeug.utils import redirect

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.loopback import is_loopback
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.passwords import verify_password
from orderwright.entrypoints.web.dashboard.responses import ResponseBuilder
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role
from orderwright.entrypoints.web.dashboard.views import Page
from orderwright.entrypoints.web.trusted_proxy import TrustedProxy

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import WebUsers

SESSION_COOKIE = "orderwright"
KEY_COOKIE = "orderwright-key"
SECURE_SESSION_COOKIE = "__Host-orderwright"
"""Browsers accept a `__Host-` cookie only over TLS and only from this exact host."""
MAX_ATTEMPTS_PER_USER, MAX_ATTEMPTS_PER_IP = 5, 30
REFRESH_HEADER = "X-Refresh"
"""Marks an automatic page refresh, which does not extend the session."""
_PROXY_HEADERS = ("X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP", "Forwarded", "Via")


class Authenticator:
    """Identifies users and manages their sessions."""

    def __init__(self, users: "WebUsers", settings: Settings, key: str = "") -> None:
        self.users = users
        self._header = settings.web_user_header
        self.key = key or secrets.token_urlsafe(16)
        self._proxy = TrustedProxy(settings.web_proxy)

    def authenticate(self, request: Request) -> CurrentUser | None:
        """Return the user, or None if not signed in. Raise `CommandRefused` if the proxy names an unknown user."""
        if self._header and (name := request.headers.get(self._header)) and self._proxy.sent(request):
            user = self.users.find(name)
            if user is None:
                raise CommandRefused(f"{name!a} is not a dashboard user; ask an administrator to add the account")
            return CurrentUser(user.name, Role(user.role))
        if token := _token(request):
            user = self.users.session(_token_hash(token), record_activity=REFRESH_HEADER not in request.headers)
            if user is not None:
                return CurrentUser(user.name, Role(user.role))
        if self.is_startup_key(request, request.cookies.get(KEY_COOKIE, "")):
            return CurrentUser("", Role.ADMINISTER)
        return None

    def is_startup_key(self, request: Request, candidate: str) -> bool:
        """Return whether `candidate` is the startup key and grants admin access for this request."""
        matches = secrets.compare_digest(candidate.encode(), self.key.encode())
        return matches and not self._header and is_local(request) and self.users.is_empty()

    def sign_in(self, request: Request, name: str, password: str) -> str:
        """Start a session and return its token. Raise `CommandRefused` without revealing whether the user exists."""
        client_ip = self._proxy.client_ip(request)
        name = name.strip()[:64]
        throttle_key = f"{name} from {client_ip}"  # the query `end_user_lockout` depends on this format
        if (
            self.users.record_login_attempt(client_ip) > MAX_ATTEMPTS_PER_IP
            or self.users.record_login_attempt(throttle_key) > MAX_ATTEMPTS_PER_USER
        ):
            raise CommandRefused("too many sign-in attempts: try again in 15 minutes")
        user = self.users.find(name)
        if not verify_password(password, user.password if user else None):
            raise CommandRefused("incorrect username or password")
        self.users.reset_login_attempts(throttle_key)
        self.users.discount_login_attempt(client_ip)  # a reset would let one valid account hide guesses at others
        self.sign_out(request)
        token = secrets.token_urlsafe(32)
        self.users.create_session(_token_hash(token), name)
        return token

    def sign_out(self, request: Request) -> None:
        """End the request's session, if any."""
        if token := _token(request):
            self.users.delete_session(_token_hash(token))


class Login:
    """Handles the routes that need no authentication."""

    def __init__(self, authenticator: Authenticator) -> None:
        self._authenticator = authenticator

    def handle(self, builder: ResponseBuilder, name: str) -> Response:
        """Serve a public route, or the sign-in page if an anonymous user requested a protected route."""
        request = builder.request
        match name, request.method:
            case "sign_out", _:
                return self._sign_out(builder)
            case "sign_in", "POST":
                return self._sign_in(builder)
            case "home" | "sign_in", _ if builder.user is not None:
                return redirect(builder.urls.build("attention"), 303)
            case "home" | "sign_in", _ if self._authenticator.is_startup_key(request, request.args.get("key", "")):
                response = redirect(builder.urls.build("attention"), 303)
                builder.set_cookie(response, KEY_COOKIE, self._authenticator.key)
                return response
            case "home" | "sign_in", _:
                return self._page(builder)
            case _:
                next_path = request.full_path.rstrip("?") if request.method == "GET" else ""
                return self._page(builder, next_path)

    def _page(self, builder: ResponseBuilder, next_path: str = "", error: str = "") -> Response:
        data = {"next": next_path, "error": error, "has_no_users": self._authenticator.users.is_empty()}
        return builder.page(Page("sign_in.html", data, 401))

    def _sign_in(self, builder: ResponseBuilder) -> Response:
        form = builder.request.form
        next_path = form.get("next", "")
        try:
            token = self._authenticator.sign_in(builder.request, form.get("name", ""), form.get("password", ""))
        except CommandRefused as error:
            return self._page(builder, next_path, str(error))
        response = redirect(_safe_redirect_url(builder, next_path) or builder.urls.build("attention"), 303)
        builder.set_cookie(response, SECURE_SESSION_COOKIE if builder.is_https() else SESSION_COOKIE, token)
        return response

    def _sign_out(self, builder: ResponseBuilder) -> Response:
        self._authenticator.sign_out(builder.request)
        response = redirect(builder.urls.build("sign_in"), 303)
        response.delete_cookie(SESSION_COOKIE)
        response.delete_cookie(SECURE_SESSION_COOKIE, secure=True)
        return response


def is_local(request: Request) -> bool:
    """Return whether the request came directly from this machine and names a loopback host."""
    if any(name in request.headers for name in _PROXY_HEADERS):
        return False
    names = [urlsplit(f"//{request.host}").hostname]
    if origin := request.headers.get("Origin"):
        names.append(urlsplit(origin).hostname)
    return is_loopback(request.remote_addr or "") and all(is_loopback(name or "") for name in names)


def is_same_origin(request: Request) -> bool:
    """Check for cross-site request forgery (CSRF), using headers that another site cannot set."""
    site = request.headers.get("Sec-Fetch-Site")
    if site is not None:
        return site == "same-origin"
    return urlsplit(request.headers.get("Origin", "")).netloc.lower() == request.host.lower() != ""


def _token(request: Request) -> str:
    return request.cookies.get(SECURE_SESSION_COOKIE) or request.cookies.get(SESSION_COOKIE) or ""


def _token_hash(token: str) -> bytes:
    """Hash a session token. The database stores only the hash."""
    return hashlib.sha256(token.encode()).digest()


def _safe_redirect_url(builder: ResponseBuilder, next_path: str) -> str:
    """Return the URL to open after sign-in, or "" if it would lead to another site."""
    if not next_path.startswith("/") or next_path.startswith(("//", "/\\")) or not next_path.isprintable():
        return ""
    parts = urlsplit(next_path)
    path = quote(builder.request.root_path + parts.path, safe="/~:@,+=")
    return f"{path}?{quote(parts.query, safe='%&=+~:@,/')}" if parts.query else path
