"""Send the Python client's requests to the HTTP API."""

import resource
import threading
import time
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from contextvars import copy_context
from ssl import SSLCertVerificationError
from urllib.parse import urlencode

import msgspec
import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, ProtocolError, SSLError

from orderwright.application.back_office.api.error_responses import Problem, to_error
from orderwright.application.back_office.api.models import Document, Order
from orderwright.application.back_office.api.operation import BASE_PATH, Operation, Request
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.back_office.api.submission import MAX_REQUEST_BYTES
from orderwright.application.support.concurrency.close_on_fork import close_on_fork
from orderwright.application.support.concurrency.retry_after import parse_retry_after
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.trace_context import trace_headers
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import CommandRefused, Misconfigured, OutcomeUnknown, RateLimited, Unavailable
from orderwright.domain.id_encoding import encode_id

MAX_IDLE_CONNECTIONS = 16
MAX_WATCHES = 500  # in the whole process; each has a thread and a socket
OPEN_FILES_PER_WATCH = 16  # the application needs the others
WATCH_MARGIN_S = 2
_WATCH_THREAD = "orderwright-watch"


class HttpTransport:
    """Reuses connections and follows no redirects.

    A server or proxy may close an idle connection just as a request is sent on it, and the client cannot tell whether
    that request took effect. An idempotent request is therefore sent once more, on a new connection. Any other request
    always uses a new connection and is never repeated.
    """

    def __init__(self, url: str, token: str) -> None:
        self._token = token
        self._watches: set[Future[Order | None]] = set()
        token = token.strip()
        if not (token and token.isascii() and token.isprintable()):
            raise Misconfigured(
                "the HTTP API needs a token: create one with `orderwright tokens create` and pass it as token=..."
            )
        try:
            self._prefix = (urllib3.util.parse_url(url).path or "").rstrip("/").removesuffix(BASE_PATH) + BASE_PATH
            self._pool = urllib3.connection_from_url(url, maxsize=MAX_IDLE_CONNECTIONS, retries=False)
            self._single_use_pool = urllib3.connection_from_url(url, maxsize=MAX_IDLE_CONNECTIONS, retries=False)
            self._watch_pool = _open_watch_pool(url)
        except HTTPError:
            raise Misconfigured("the API URL is invalid; write it like https://orders.example.com") from None

    def connect(self, timeout: float) -> None:
        """Do nothing. The first call opens a connection."""

    def call(self, operation: Operation, request: Request, key: str, timeout: float) -> object:
        if len(request.body) > MAX_REQUEST_BYTES:
            raise CommandRefused(f"the request is larger than {MAX_REQUEST_BYTES:,} bytes; split it into smaller ones")
        response = self._send(operation, request, key, time.monotonic() + timeout)
        if response.status == 429:
            delay = max(1.0, parse_retry_after(response.headers.get("Retry-After", "")) or 0.0)
            raise RateLimited("the API token has reached its rate limit; try again later", retry_after_s=delay)
        return self._result(operation, response)

    def watch(self, order_id: str, *, after: int, seconds: int) -> Future[Order | None]:
        """Send a request that waits at the server. Its thread does not keep the program from exiting."""
        change: Future[Order | None] = Future()

        def request() -> None:
            order = None
            with suppress(Exception):  # the caller then reads the order, and so gets the error itself
                response = self._watch_pool.urlopen(
                    "GET",
                    f"{self._prefix}/orders/{encode_id(str(order_id))}",
                    headers=self._headers() | {"Prefer": f"wait={seconds}; after={after}"},
                    redirect=False,
                    timeout=urllib3.Timeout(total=seconds + WATCH_MARGIN_S),
                )
                order = msgspec.json.decode(response.data, type=Order)
            self._end_watch(change, order)

        self._watches.add(change)
        if sum(thread.name == _WATCH_THREAD for thread in threading.enumerate()) < _max_watches():
            with suppress(RuntimeError):  # Python 3.12 starts no threads in an `atexit` handler
                OwnThread(target=copy_context().run, args=[request], name=_WATCH_THREAD, daemon=True).start()
                return change
        self._end_watch(change)
        return change

    def close(self, timeout: float) -> None:
        for pool in (self._pool, self._single_use_pool, self._watch_pool):
            pool.close()
        for change in self._watches.copy():
            self._end_watch(change)

    def _end_watch(self, change: Future[Order | None], order: Order | None = None) -> None:
        self._watches.discard(change)
        with suppress(InvalidStateError):  # the caller has stopped waiting
            change.set_result(order)

    def _headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {reload_secret(self._token).strip()}"} | trace_headers()

    def _send(self, operation: Operation, request: Request, key: str, deadline: float) -> urllib3.BaseHTTPResponse:
        parameters = dict(request.parameters)
        path = operation.path.format_map({name: encode_id(parameters.pop(name)) for name in operation.path_names})
        headers = self._headers() | {"Content-Type": "application/json"} | ({"Idempotency-Key": key} if key else {})

        def send(*, reuse: bool) -> urllib3.BaseHTTPResponse:
            return (self._pool if reuse else self._single_use_pool).urlopen(
                operation.method,
                f"{self._prefix}{path}?{urlencode(parameters, doseq=True)}".removesuffix("?"),
                body=request.body or None,
                headers=headers if reuse else headers | {"Connection": "close"},
                redirect=False,
                timeout=urllib3.Timeout(total=max(0.001, deadline - time.monotonic())),
            )

        # A second request for the unprinted parcels would succeed without those in the lost response.
        is_query = operation.method == "GET" and parameters.get("unprinted") != "true"
        is_idempotent = bool(key) or is_query or operation.scope is Scope.SUBMIT
        try:
            try:
                return send(reuse=is_idempotent)
            except (ProtocolError, SSLError):
                if is_idempotent:
                    with suppress(HTTPError):  # report the first attempt, which may have taken effect
                        return send(reuse=False)
                raise
        except ConnectTimeoutError as error:  # includes refused connections and unknown hosts
            raise Unavailable(f"cannot connect to the API at {self._pool.host}:{self._pool.port}") from error
        except HTTPError as error:
            if error.args and isinstance(error.args[0], SSLCertVerificationError):
                raise Misconfigured(
                    f"cannot verify the TLS certificate of {self._pool.host} ({error.args[0].verify_message}); check "
                    "the URL, or, if you use a private certificate authority (CA), set SSL_CERT_FILE to the path of "
                    "the CA certificate"
                ) from error
            raise OutcomeUnknown(
                f"{operation.name} got no response ({type(error).__name__}) and may still take effect; "
                "retry with the same order ID or idempotency key"
            ) from error

    def _result(self, operation: Operation, response: urllib3.BaseHTTPResponse) -> object:
        try:
            if response.status >= 300:
                raise to_error(msgspec.json.decode(response.data, type=Problem))
            if operation.result_type is Document:
                return Document(response.data, response.headers.get("Content-Type", ""))
            return msgspec.json.decode(response.data, type=operation.result_type)
        except msgspec.DecodeError:
            detail = (
                f"{self._pool.host} sent status {response.status} without a valid API response; "
                "check that the URL leads to `orderwright web --serve api`"
            )
            raise to_error(Problem(title="", status=response.status, detail=detail)) from None


def _max_watches() -> int:
    open_files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return MAX_WATCHES if open_files == resource.RLIM_INFINITY else min(MAX_WATCHES, open_files // OPEN_FILES_PER_WATCH)


def _open_watch_pool(url: str) -> urllib3.HTTPConnectionPool:
    """Under gevent, a waiting request survives a fork, and the child must not read its parent's response."""
    pool = urllib3.connection_from_url(url, maxsize=MAX_WATCHES, retries=False)

    class Connection(pool.ConnectionCls):  # type: ignore[name-defined, misc]
        def connect(self) -> None:
            super().connect()
            close_on_fork(self.sock)

    pool.ConnectionCls = Connection
    return pool
