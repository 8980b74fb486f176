"""One request: who it is, whether he may, the answer, and the headers of every answer."""

from collections.abc import Iterable
from functools import cached_property
from typing import TYPE_CHECKING
from uuid import uuid4

import structlog
from werkzeug import Request, Response
from werkzeug.exceptions import Forbidden, HTTPException, NotFound
from werkzeug.routing import RequestRedirect
from werkzeug.utils import redirect

from orderwright.domain.errors import Misconfigured, OrderwrightError, Transient
from orderwright.entrypoints.web.dashboard import rendering
from orderwright.entrypoints.web.dashboard.auth import Authenticator, is_ours
from orderwright.entrypoints.web.dashboard.login import Login
from orderwright.entrypoints.web.dashboard.page_context import PageContext
from orderwright.entrypoints.web.dashboard.request_context import Done, Page, RequestContext
from orderwright.entrypoints.web.dashboard.responses import ResponseBuilder
from orderwright.entrypoints.web.dashboard.routes import BY_NAME, FOR_ALL, MAP

if TYPE_CHECKING:
    from _typeshed.wsgi import StartResponse, WSGIEnvironment

    from orderwright.entrypoints.bootstrap import Runtime

log = structlog.get_logger()

LONGEST_FORM = 1_000_000
STATIC = {"pages.css": "text/css", "pages.js": "text/javascript", "icon.svg": "image/svg+xml"}
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "Cache-Control": "no-store",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",  # with none at all browsers would not say where a form is from
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
}


class _Request(Request):
    max_content_length = LONGEST_FORM
    max_form_memory_size = LONGEST_FORM


class Dashboard:
    """Thread-safe; connects when it is first asked."""

    def __init__(self, runtime: "Runtime") -> None:
        self._desk = PageContext(runtime)

    @cached_property
    def _door(self) -> Authenticator:
        return Authenticator(self._desk.users, self._desk.runtime.settings)

    def first_path(self) -> str:
        """Where to begin; as long as there are no users, with the key to everything, so only for whoever started this."""
        try:
            is_open = self._desk.users.is_empty()
        except Transient:
            is_open = True
        return f"/?key={self._door.key}" if is_open else "/"

    def __call__(self, environ: "WSGIEnvironment", start_response: "StartResponse") -> Iterable[bytes]:
        """As WSGI wants it."""
        request = _Request(environ)
        response = self._response(ResponseBuilder(request, MAP.bind_to_environ(environ)))
        for name, value in HEADERS.items():
            response.headers.setdefault(name, value)
        return response(environ, start_response)

    def _response(self, turn: ResponseBuilder) -> Response:
        try:
            return self._answer(turn)
        except RequestRedirect as elsewhere:
            return redirect(elsewhere.new_url, elsewhere.code)
        except (HTTPException, OrderwrightError) as error:
            return turn.page(_refusal(error))
        except Exception:
            reference = uuid4().hex[:12]
            log.exception("a page failed", message_id=reference, path=turn.request.path)
            words = f"Something went wrong here. The log calls it {reference}."
            return turn.page(Page("refused.html", {"why": words}, 500))

    def _answer(self, turn: ResponseBuilder) -> Response:
        name, values = turn.urls.match()
        if name == "static":
            return _static(turn.request, values["name"])
        if turn.request.method == "POST" and not is_ours(turn.request):
            raise Forbidden("This form was not sent by a page of ours.")
        turn.visitor = self._door.visitor(turn.request)
        if name in FOR_ALL or turn.visitor is None:
            return Login(self._door, self._desk.users).answer(turn, name)
        route = BY_NAME[name]
        if not turn.visitor.role.may(route.needs):
            raise Forbidden(f"You may {turn.visitor.role}, and this is for those who may {route.needs}.")
        answer = route.view(RequestContext(request=turn.request, visitor=turn.visitor, desk=self._desk), **values)
        return turn.done(answer) if isinstance(answer, Done) else turn.page(answer)


def _refusal(error: HTTPException | OrderwrightError) -> Page:
    """An error that was meant, as a page."""
    match error:
        case NotFound():
            return Page("refused.html", {"why": "There is no such page."}, 404)
        case HTTPException():
            return Page("refused.html", {"why": error.description or error.name}, error.code or 500)
        case Transient() | Misconfigured():
            return Page("refused.html", {"why": f"{error}. Try again; orderwright doctor says more."}, 503)
        case _:
            return Page("refused.html", {"why": str(error)}, 409)


def _static(request: Request, name: str) -> Response:
    if name not in STATIC:
        raise NotFound
    response = Response(rendering.static(name), mimetype=STATIC[name])
    response.headers["Cache-Control"] = "no-cache"
    response.set_etag(rendering.version(name))
    return response.make_conditional(request)
