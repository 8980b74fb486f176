"""Signing in and out."""

from typing import TYPE_CHECKING
from urllib.parse import quote, urlsplit

from werkzeug import Response
from werkzeug.utils import redirect

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.auth import COOKIE, KEY_COOKIE, SAFE_COOKIE, Authenticator
from orderwright.entrypoints.web.dashboard.request_context import Page

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap.web_users import WebUsers
    from orderwright.entrypoints.web.dashboard.responses import ResponseBuilder


class Login:
    """What everybody may have."""

    def __init__(self, door: Authenticator, users: "WebUsers") -> None:
        self._door = door
        self._users = users

    def answer(self, turn: "ResponseBuilder", name: str) -> Response:
        """To whoever is not signed in, or wants one of these pages."""
        match name, turn.request.method:
            case "sign_out", _:
                return self._sign_out(turn)
            case "sign_in", "POST":
                return self._sign_in(turn)
            case "home" | "sign_in", _ if turn.visitor is not None:
                return redirect(turn.urls.build("orders"), 303)
            case "home" | "sign_in", _ if self._door.is_key(turn.request, turn.request.args.get("key", "")):
                response = redirect(turn.urls.build("orders"), 303)
                turn.set_cookie(response, KEY_COOKIE, self._door.key)
                return response
            case "home" | "sign_in", _:
                return self._page(turn)
            case _:
                wanted = turn.request.full_path.rstrip("?") if turn.request.method == "GET" else ""
                return self._page(turn, wanted)

    def _page(self, turn: "ResponseBuilder", wanted: str = "", why: str = "") -> Response:
        data = {"wanted": wanted, "why": why, "is_new": self._users.is_empty()}
        return turn.page(Page("sign_in.html", data, 401))

    def _sign_in(self, turn: "ResponseBuilder") -> Response:
        form = turn.request.form
        wanted = form.get("wanted", "")
        try:
            token = self._door.sign_in(turn.request, form.get("name", ""), form.get("password", ""))
        except CommandRefused as refused:
            return self._page(turn, wanted, str(refused))
        response = redirect(_inside(turn, wanted) or turn.urls.build("orders"), 303)
        turn.set_cookie(response, SAFE_COOKIE if turn.is_safe() else COOKIE, token)
        return response

    def _sign_out(self, turn: "ResponseBuilder") -> Response:
        self._door.sign_out(turn.request)
        response = redirect(turn.urls.build("sign_in"), 303)
        response.delete_cookie(COOKIE)
        response.delete_cookie(SAFE_COOKIE, secure=True)
        return response


def _inside(turn: "ResponseBuilder", wanted: str) -> str:
    """The page that he wanted before he signed in, if it is one of ours."""
    if not wanted.startswith("/") or wanted.startswith(("//", "/\\")) or not wanted.isprintable():
        return ""
    parts = urlsplit(wanted)
    path = quote(turn.request.root_path + parts.path, safe="/~:@,+=")
    return f"{path}?{quote(parts.query, safe='%&=+~:@,/')}" if parts.query else path
