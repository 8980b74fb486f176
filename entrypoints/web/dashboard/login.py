"""Dashboard sign-in and sign-out."""

from typing import TYPE_CHECKING
from urllib.parse import quote, urlsplit

from werkzeug import Response
from werkzeug.utils import redirect

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.auth import KEY_COOKIE, SECURE_SESSION_COOKIE, SESSION_COOKIE, Authenticator
from orderwright.entrypoints.web.dashboard.views import Page

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import WebUsers
    from orderwright.entrypoints.web.dashboard.responses import ResponseBuilder


class Login:
    """Handles the routes that need no authentication."""

    def __init__(self, authenticator: Authenticator, users: "WebUsers") -> None:
        self._authenticator = authenticator
        self._users = users

    def handle(self, builder: "ResponseBuilder", name: str) -> Response:
        """Serve a public route, or the sign-in page if an anonymous user requested a protected route."""
        match name, builder.request.method:
            case "sign_out", _:
                return self._sign_out(builder)
            case "sign_in", "POST":
                return self._sign_in(builder)
            case "home" | "sign_in", _ if builder.user is not None:
                return redirect(builder.urls.build("attention"), 303)
            case "home" | "sign_in", _ if self._authenticator.is_startup_key(
                builder.request, builder.request.args.get("key", "")
            ):
                response = redirect(builder.urls.build("attention"), 303)
                builder.set_cookie(response, KEY_COOKIE, self._authenticator.key)
                return response
            case "home" | "sign_in", _:
                return self._page(builder)
            case _:
                next_path = builder.request.full_path.rstrip("?") if builder.request.method == "GET" else ""
                return self._page(builder, next_path)

    def _page(self, builder: "ResponseBuilder", next_path: str = "", error: str = "") -> Response:
        data = {"next": next_path, "error": error, "has_no_users": self._users.is_empty()}
        return builder.page(Page("sign_in.html", data, 401))

    def _sign_in(self, builder: "ResponseBuilder") -> Response:
        form = builder.request.form
        next_path = form.get("next", "")
        try:
            token = self._authenticator.sign_in(builder.request, form.get("name", ""), form.get("password", ""))
        except CommandRefused as error:
            return self._page(builder, next_path, str(error))
        response = redirect(_safe_redirect_url(builder, next_path) or builder.urls.build("attention"), 303)
        builder.set_cookie(response, SECURE_SESSION_COOKIE if builder.is_https() else SESSION_COOKIE, token)
        return response

    def _sign_out(self, builder: "ResponseBuilder") -> Response:
        self._authenticator.sign_out(builder.request)
        response = redirect(builder.urls.build("sign_in"), 303)
        response.delete_cookie(SESSION_COOKIE)
        response.delete_cookie(SECURE_SESSION_COOKIE, secure=True)
        return response


def _safe_redirect_url(builder: "ResponseBuilder", next_path: str) -> str:
    """Return the URL to open after sign-in, or "" if it would lead to another site."""
    if not next_path.startswith("/") or next_path.startswith(("//", "/\\")) or not next_path.isprintable():
        return ""
    parts = urlsplit(next_path)
    path = quote(builder.request.root_path + parts.path, safe="/~:@,+=")
    return f"{path}?{quote(parts.query, safe='%&=+~:@,/')}" if parts.query else path
