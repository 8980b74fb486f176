"""From an answer to a response: what every page shows besides its own, and the cookie with the words about what was just done."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote

from werkzeug import Request, Response
from werkzeug.routing import MapAdapter
from werkzeug.utils import redirect

from orderwright.entrypoints.web.dashboard import rendering
from orderwright.entrypoints.web.dashboard.request_context import Done, Page
from orderwright.entrypoints.web.dashboard.roles import CurrentUser, Role
from orderwright.entrypoints.web.dashboard.routes import BY_NAME

if TYPE_CHECKING:
    from collections.abc import Mapping

SAID = "said"
SAID_S = 60
LONGEST_SAID = 1_000


@dataclass(slots=True)
class ResponseBuilder:
    """One request while it is answered. `visitor` is known as soon as somebody has looked."""

    request: Request
    urls: MapAdapter
    visitor: CurrentUser | None = None

    def may(self, route: str) -> bool:
        """Whether he may go there."""
        return self.visitor is not None and self.visitor.role.may(BY_NAME[route].needs)

    def url(self, route: str, /, **values: object) -> str:
        """The address of a page."""
        return self.urls.build(route, values)

    def is_safe(self) -> bool:
        """The browser came over TLS; it says so itself, whatever stands between."""
        return self.request.is_secure or self.request.headers.get("Origin", "").startswith("https://")

    def page(self, page: Page) -> Response:
        """Render it."""
        said = self.request.cookies.get(SAID, "") if page.status == 200 else ""
        data: Mapping[str, Any] = {
            "url": self.url,
            "visitor": self.visitor,
            "may": self.may,
            "needs": lambda name: BY_NAME[name].needs,
            "may_open": self.visitor is not None and self.visitor.role.may(Role.OPERATE),
            "said": unquote(said),
            **page.data,
        }
        text = rendering.environment().get_template(page.template).render(data)
        response = Response(text, page.status, mimetype="text/html")
        if said:
            response.delete_cookie(SAID)
        return response

    def done(self, done: Done) -> Response:
        """Lead to the next page, which says what was done; to load that one again repeats nothing."""
        response = redirect(self.urls.build(done.route, done.values), 303)
        self.set_cookie(response, SAID, quote(done.words[:LONGEST_SAID]), max_age=SAID_S)
        return response

    def set_cookie(self, response: Response, name: str, value: str, max_age: int | None = None) -> None:
        """One that no script reads, and that no other page sends along."""
        response.set_cookie(
            name, value, max_age=max_age, secure=self.is_safe(), httponly=True, samesite="Strict", path="/"
        )
