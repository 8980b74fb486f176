"""Send HTTP requests to an etcd cluster, with authentication and timeouts.

If one etcd server fails or does not respond, the transport sends the request to the next. Every request must therefore
be safe to repeat. The transport tries the last responsive server first.
"""

import json
import ssl
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from itertools import count

import urllib3
from urllib3.exceptions import HTTPError, ReadTimeoutError, SSLError
from urllib3.exceptions import TimeoutError as Timeout

from orderwright.application.pipeline.ports.settings_store import AccessRefused
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.infrastructure.etcd.connection_settings import Endpoint, EtcdConfig
from orderwright.infrastructure.etcd.json_encoding import Json, Reply

ATTEMPT_TIMEOUT_S = 1.0
MAX_BACKOFF_S = 0.1
LOGIN_RETRY_S = 5.0  # etcd hashes every password with bcrypt, so constant retries would overload it
MAX_RESPONSE_BYTES = 16 * 1024 * 1024
OK = 200

DENIED, UNAUTHENTICATED = 7, 16
RETRYABLE_CODES = {1, 4, 8, 13, 14}  # canceled, deadline exceeded, exhausted, internal, unavailable
STALE_TOKEN = ("invalid auth token", "revision of auth store is old")
COMMON_NAME = b"CommonName of client"
AUTH_REMEDIES = {
    "user name is empty": "set `etcd_user` and `etcd_password`, and restart Orderwright",
    "authentication failed": "correct `etcd_user` and `etcd_password`, and restart Orderwright",
    "authentication is not enabled": "create the user and run `etcdctl auth enable`, or unset `etcd_user` and "
    "`etcd_password`",
}
ALARM_ERRORS = {"database space exceeded": "NOSPACE", "corrupt cluster": "CORRUPT"}
STATUS_PATH = "/v3/maintenance/status"


class Refused(StoreUnavailable):
    """etcd rejected the request with the gRPC `status`. `alarm` names the alarm that caused it, if any."""

    def __init__(self, status: int, reason: str) -> None:
        self.status = status
        self.alarm = next((alarm for fragment, alarm in ALARM_ERRORS.items() if fragment in reason), None)
        super().__init__(f"etcd rejected the request: {reason}")


class AccessFailed(AccessRefused):
    """The credentials or certificates do not work."""

    def __init__(self, cause: str, remedy: str) -> None:
        self.cause = cause
        self.remedy = remedy
        super().__init__(f"{cause}; {remedy}")


class PermissionDenied(AccessFailed):
    """The authenticated user lacks permission for the request."""


class _MemberUnavailable(Exception):
    """The member cannot serve requests at the moment."""


class _MemberTimeout(_MemberUnavailable):
    """The member did not complete its response in time."""


class _StaleToken(Exception):
    """The authentication token is no longer valid."""


class Transport:
    """Send requests to each member in turn, starting with the last one that responded. Thread-safe.

        connection refused or reset, or no leader      try the next member; back off briefly after trying all
        a member hangs                                 try the next member after `ATTEMPT_TIMEOUT_S`
        no member responds before the deadline         raise `StoreUnavailable` with each member's error
        no valid certificate, or rejected credentials  raise `AccessFailed`
        etcd rejects the request                       raise `Refused` with the status code

    A request whose response is lost is sent again, so all requests must be safe to repeat: reads, lease grants (an
    unused lease expires), and conditional transactions whose failure branch reads the current state.
    """

    def __init__(self, config: EtcdConfig) -> None:
        self._config = config
        self._pools: dict[Endpoint, urllib3.HTTPConnectionPool] = {}
        self._preferred = default_rng.randrange(len(config.endpoints))
        self._token = ""
        self._login_error: AccessFailed | None = None
        self._next_login_at = 0.0
        if config.tls:
            self._ssl_context()  # fail early on unreadable certificate files

    def call(self, path: str, body: Json, *, deadline_s: float) -> Reply:
        """Send a request and return the first successful response."""
        backoff = Backoff(max_s=MAX_BACKOFF_S, within_s=deadline_s)
        problems: dict[Endpoint, Exception] = {}
        for attempt in count(1):
            remaining_s = backoff.remaining_s()
            if not remaining_s:
                break
            index = self._preferred
            endpoint = self._config.endpoints[index]
            try:
                reply = self._call_authenticated(endpoint, path, body, min(remaining_s, ATTEMPT_TIMEOUT_S))
                return replace(reply, retried=attempt > 1)
            except _MemberUnavailable as error:
                # The deadline may have cut the last attempt short, so prefer an earlier error to a timeout.
                if not isinstance(error, _MemberTimeout) or endpoint not in problems:
                    problems[endpoint] = error
                self._fail_over(index)
            if attempt % len(self._config.endpoints) == 0:
                time.sleep(backoff.next_delay())
        raise self._cluster_error(problems, deadline_s)

    def stream(self, path: str, body: Json, *, silence_s: float) -> Iterator[Json]:
        """Yield objects from a streaming response until the member disconnects or is idle for `silence_s`."""
        index = self._preferred
        try:
            self._authenticate()
            response = self._send(self._config.endpoints[index], path, body, read_s=silence_s)
        except (_MemberUnavailable, _StaleToken):
            self._fail_over(index)
            return
        rest = b""
        try:
            for chunk in response.stream(65536):
                *lines, rest = (rest + chunk).split(b"\n")
                yield from (_parse_object(line) for line in lines if line.strip())
        except (HTTPError, OSError, _MemberUnavailable):
            return
        finally:
            response.close()

    def close(self) -> None:
        for pool in list(self._pools.values()):
            pool.close()

    def _call_authenticated(self, endpoint: Endpoint, path: str, body: Json, timeout_s: float) -> Reply:
        """Send an authenticated request, retrying once with a new token if the current one is invalid."""
        for _ in range(2):
            try:
                self._authenticate()
                return self._exchange(endpoint, path, body, timeout_s)
            except _StaleToken:
                self._token = ""
        raise _MemberUnavailable("rejected a new authentication token")

    def _authenticate(self) -> None:
        user, password = self._config.user, self._config.password
        if user is None or self._token:
            return
        if self._login_error and time.monotonic() < self._next_login_at:
            raise AccessFailed(self._login_error.cause, self._login_error.remedy)
        body = {"name": user, "password": reload_secret(password or "")}
        endpoint = self._config.endpoints[self._preferred]
        try:
            reply = self._exchange(endpoint, "/v3/auth/authenticate", body, ATTEMPT_TIMEOUT_S)
        except AccessFailed as error:
            self._login_error = error
            self._next_login_at = time.monotonic() + LOGIN_RETRY_S
            raise
        self._token = str(reply.body.get("token", ""))

    def _send(self, endpoint: Endpoint, path: str, body: Json, *, read_s: float) -> urllib3.BaseHTTPResponse:
        headers = {"Content-Type": "application/json"}
        if path != STATUS_PATH:
            headers["Grpc-Metadata-hasleader"] = "true"  # a member without a leader then says so instead of blocking
        if self._token:
            headers["Authorization"] = self._token
        try:
            return self._pool(endpoint).urlopen(
                "POST",
                path,
                body=json.dumps(body).encode(),
                headers=headers,
                timeout=urllib3.Timeout(connect=min(read_s, ATTEMPT_TIMEOUT_S), read=read_s),
                retries=False,
                redirect=False,
                preload_content=False,
            )
        except (HTTPError, OSError) as error:
            if isinstance(error, SSLError):
                self._pools.pop(endpoint, None)  # reload the certificate files next time; they may have been renewed
            raise _member_error(error) from error

    def _exchange(self, endpoint: Endpoint, path: str, request: Json, timeout_s: float) -> Reply:
        response = self._send(endpoint, path, request, read_s=timeout_s)
        deadline = time.monotonic() + timeout_s
        parts: list[bytes] = []
        try:
            for chunk in response.stream(65536):
                parts.append(chunk)
                if time.monotonic() > deadline or sum(map(len, parts)) > MAX_RESPONSE_BYTES:
                    raise _MemberTimeout("response too slow or too large")
        except (HTTPError, OSError) as error:
            raise _member_error(error) from error
        finally:
            response.release_conn() if parts else response.close()
        body = b"".join(parts)
        if COMMON_NAME in body:
            raise AccessFailed(
                "etcd rejects client certificates that have a common name (CN) when authentication is enabled",
                "set `etcd_cert` to a certificate without a common name",
            )
        document = _parse_object(body)
        if response.status != OK:
            raise _response_error(document, response.status)
        return Reply(body=document, at=_server_time(response))

    def _pool(self, endpoint: Endpoint) -> urllib3.HTTPConnectionPool:
        pool = self._pools.get(endpoint)
        if pool is None:
            host, port = endpoint.host, endpoint.port
            if self._config.tls:
                pool = urllib3.HTTPSConnectionPool(host, port, maxsize=8, ssl_context=self._ssl_context())
            else:
                pool = urllib3.HTTPConnectionPool(host, port, maxsize=8)
            self._pools[endpoint] = pool
        return pool

    def _ssl_context(self) -> ssl.SSLContext:
        try:
            context = ssl.create_default_context(cafile=self._config.ca)
            if self._config.cert is not None:
                context.load_cert_chain(self._config.cert, self._config.key)
        except (OSError, ssl.SSLError) as error:
            raise Misconfigured(
                f"a TLS file for etcd cannot be used: {_reason(error)}; check the settings etcd_ca, etcd_cert and "
                "etcd_key"
            ) from None
        return context

    def _fail_over(self, index: int) -> None:
        if self._preferred == index:
            self._preferred = (index + 1) % len(self._config.endpoints)

    def _cluster_error(self, problems: dict[Endpoint, Exception], deadline_s: float) -> Exception:
        details = "; ".join(f"{endpoint}: {problem}" for endpoint, problem in problems.items()) or "no attempt made"
        has_tried_all = len(problems) == len(self._config.endpoints)
        if has_tried_all and all("CERTIFICATE_VERIFY" in str(problem) for problem in problems.values()):
            return AccessFailed(
                f"cannot verify etcd's certificates against the CA certificate in the `etcd_ca` setting: {details}",
                "renew etcd's certificates if they have expired, or correct `etcd_ca`",
            )
        return StoreUnavailable(f"etcd did not respond within {deadline_s:g} s ({details})")


def _member_error(error: Exception) -> _MemberUnavailable:
    if isinstance(error, SSLError):
        return _MemberUnavailable(f"TLS: {_reason(error)}")
    if isinstance(error, ReadTimeoutError):
        return _MemberTimeout("accepted the connection but did not respond")
    kind = _MemberTimeout if isinstance(error, Timeout) else _MemberUnavailable
    return kind(type(error).__name__)


def _parse_object(line: bytes) -> Json:
    try:
        document = json.loads(line)
    except ValueError:
        raise _MemberUnavailable("response is not JSON") from None
    if not isinstance(document, dict):
        raise _MemberUnavailable("response is not a JSON object")
    return document


def _response_error(document: Json, status: int) -> Exception:
    """Map an error response to an exception."""
    reason = str(document.get("message") or document.get("error") or f"status {status}")
    code = int(document.get("code") or 0)
    if code == UNAUTHENTICATED or any(fragment in reason for fragment in STALE_TOKEN):
        return _StaleToken()
    cause = f"etcd rejected the user in the `etcd_user` setting: {reason}"
    if code == DENIED:
        return PermissionDenied(cause, "give that user a role with READWRITE permission on the prefix in `etcd_prefix`")
    for fragment, remedy in AUTH_REMEDIES.items():
        if fragment in reason:
            return AccessFailed(cause, remedy)
    refusal = Refused(code, reason)
    is_retryable = code in RETRYABLE_CODES or code == 0
    return _MemberUnavailable(reason) if is_retryable and not refusal.alarm else refusal


def _server_time(response: urllib3.BaseHTTPResponse) -> datetime:
    """Return the member's time from the Date header."""
    try:
        return parsedate_to_datetime(response.headers.get("Date", "")).astimezone(UTC)
    except ValueError:
        raise _MemberUnavailable("response has no valid Date header") from None


def _reason(error: Exception) -> str:
    """Return the underlying reason, such as CERTIFICATE_VERIFY_FAILED, without paths or object addresses."""
    inner = error.args[0] if error.args and isinstance(error.args[0], Exception) else error
    return getattr(inner, "reason", None) or getattr(inner, "strerror", None) or type(inner).__name__
