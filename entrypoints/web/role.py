"""What an address offers, and the role that offers it.

Each offer is a WSGI application with a name and a place. `--serve` chooses among them, so nothing that was not named can be reached by any path.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from werkzeug.middleware.dispatcher import DispatcherMiddleware
from werkzeug.wrappers import Response

from orderwright.application.support.health import HeartbeatPort
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard import application
from orderwright.entrypoints.web.server import Address, Server
from orderwright.entrypoints.web.webhooks import hooks

if TYPE_CHECKING:
    from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment


EVERYWHERE = ("0.0.0.0", "::", "")  # noqa: S104 - not where we listen


class Companion(Protocol):
    """What works beside the server for an offer."""

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def is_ready(self) -> bool: ...


class Offer(NamedTuple):
    """`place`: the beginning of its paths; empty: whatever belongs to no other. `first_path`: where a person begins."""

    place: str
    application: "WSGIApplication"
    companion: Companion | None = None
    first_path: Callable[[], str] | None = None


def _hooks(runtime: Runtime) -> Offer:
    application, follower = hooks(runtime)
    return Offer("/hooks", application, follower)


def _pages(runtime: Runtime) -> Offer:
    pages = application(runtime)
    return Offer("", pages, first_path=pages.first_path)


OFFERS: Mapping[str, Callable[[Runtime], Offer]] = {"hooks": _hooks, "pages": _pages}


class WebRole:
    """`run` serves until `stop`; True if everything that was asked has been answered."""

    def __init__(self, offers: Sequence[Offer], address: Address, *, grace_s: float, pulse: HeartbeatPort) -> None:
        self._companions = [offer.companion for offer in offers if offer.companion is not None]
        self._server = Server(
            _mounted(offers, self._is_ready), address, grace_s=grace_s, pulse=pulse, is_ready=self._is_ready
        )
        self.port = self._server.port
        self._host = address.host if address.host not in EVERYWHERE else "127.0.0.1"
        self._first_paths = [offer.first_path for offer in offers if offer.first_path is not None]

    def first_pages(self) -> list[str]:
        """The addresses at which people on this machine begin."""
        host = f"[{self._host}]" if ":" in self._host else self._host
        return [f"http://{host}:{self.port}{first_path()}" for first_path in self._first_paths]

    def run(self) -> bool:
        for companion in self._companions:
            companion.start()
        try:
            return self._server.run()
        finally:
            for companion in self._companions:
                companion.stop()

    def stop(self) -> None:
        self._server.stop()

    def _is_ready(self) -> bool:
        return all(companion.is_ready() for companion in self._companions)


def web_role(runtime: Runtime, names: Sequence[str], address: Address, *, pulse: HeartbeatPort) -> WebRole:
    """Raises `Misconfigured` if one of them cannot be served here."""
    offers = [OFFERS[name](runtime) for name in names]
    return WebRole(offers, address, grace_s=runtime.settings.grace_s, pulse=pulse)


def _mounted(offers: Sequence[Offer], is_ready: Callable[[], bool]) -> "WSGIApplication":
    places = {offer.place: offer.application for offer in offers}
    rest = places.pop("", Response("not found\n", 404))
    return DispatcherMiddleware(rest, {**places, "/healthz": _health(is_ready)})


def _health(is_ready: Callable[[], bool]) -> "WSGIApplication":
    """For proxies and probes, as often as they like: it looks at nothing."""
    good, bad = Response("ok\n"), Response("not ready\n", 503)

    def answer(environ: "WSGIEnvironment", start_response: "StartResponse") -> Iterable[bytes]:
        return (good if is_ready() else bad)(environ, start_response)

    return answer
