"""Low-level Stripe API client. It sends form-encoded requests, parses the responses and never retries.

The client rereads a secret key from a file for each request, and uses it only in the Authorization header.

When a request fails, the exception type tells the worker whether a retry is allowed and whether Stripe may have
executed the request. See /error-low-level, /api/idempotent_requests and /rate-limits.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from operator import call
from typing import TypeVar
from urllib.parse import quote, urlencode
from uuid import uuid4

from pydantic import BaseModel, ValidationError

from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import (
    Incident,
    Misconfigured,
    OutcomeUnknown,
    Poison,
    RateLimited,
    Transient,
    unknown_id,
)
from orderwright.infrastructure.gateways.connection import HttpResponse, is_body_too_large
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.gateways.response_classification import is_json, retry_after_s
from orderwright.infrastructure.gateways.stripe.metadata import Installation
from orderwright.infrastructure.gateways.stripe.objects import (
    KEY_PREFIX_PATTERN,
    KEY_PREFIXES,
    ErrorResponse,
    Page,
    Problem,
    T,
)

M = TypeVar("M", bound=BaseModel)

VERSION = "2026-11-18.endive"
"""The pinned API version. Only a version with a different release name has breaking changes (/api/versioning)."""

PAGE_SIZE = 100

Fields = Mapping[str, str | int]
WITH_CHARGE: Fields = {"expand[]": "latest_charge"}

_VALID_KEY = re.compile(KEY_PREFIX_PATTERN + r"\w{1,250}", re.ASCII)
_INVALID_KEY_MESSAGE = (
    f"invalid Stripe secret key: it must start with {', '.join(KEY_PREFIXES[:-1])} or {KEY_PREFIXES[-1]}"
)
_REQUEST_ID = re.compile(r"req_\w{1,50}")


class KeyRefused(Transient):
    """Raised when the secret key is invalid or lacks the required permission."""


class Client:
    """Thread-safe Stripe API client."""

    def __init__(
        self,
        secret_key: str,
        *,
        base_url: str,
        threads: int,
        deadline_s: float,
        bindings: PaymentBindings | None = None,
    ) -> None:
        self.installation = Installation(bindings)
        if not _VALID_KEY.fullmatch(secret_key):  # the message must not repeat the key
            raise Misconfigured(_INVALID_KEY_MESSAGE)
        self.is_live = secret_key.split("_")[1] == "live"
        self._pool = ConnectionPool(
            base_url,
            threads=threads,
            deadline_s=deadline_s,
            headers=lambda: {"authorization": f"Bearer {reload_secret(secret_key)}", "stripe-version": VERSION},
            content_type="application/x-www-form-urlencoded",
        )

    def send(self, path: str, key: str, fields: Fields, expected: type[M]) -> M | Problem:
        """Send a POST request with an idempotency key."""
        key, fields = self.installation.scope(key, fields)
        body = urlencode(fields).encode()
        return _parse(self._pool.post(f"/v1/{path}", key=key, body=body), expected)

    def update(self, path: str, fields: Fields, expected: type[M]) -> M:
        """Send an update that is safe to repeat. Each attempt uses a new key, so Stripe does not replay an error."""
        with _safe_to_retry():
            return require_success(self.send(path, f"note-{uuid4()}", fields, expected))

    def find(self, path: str, expected: type[M], fields: Fields | None = None) -> M:
        """Retrieve an object that must exist. If it is missing, the secret key is for another account or mode."""
        return require_success(self._get(path, expected, fields))

    def find_optional(self, path: str, expected: type[M], fields: Fields | None = None) -> M | None:
        """Retrieve an object, or return None if it does not exist."""
        response = self._get(path, expected, fields)
        missing = isinstance(response, Problem) and response.code == "resource_missing"
        return None if missing else require_success(response)

    def _get(self, path: str, expected: type[M], fields: Fields | None) -> M | Problem:
        query = f"?{urlencode(fields)}" if fields else ""
        with _safe_to_retry():
            return _parse(self._pool.get(f"/v1/{path}{query}"), expected)

    def list(
        self,
        path: str,
        expected: type[Page[T]],
        fields: Fields,
        read: Callable[[Callable[[], Page[T]]], Page[T]] = call,
    ) -> Iterator[T]:
        """Iterate over all pages of a list, newest first. `read` executes the request for each page.

        Unlike search, lists are immediately consistent (/search).
        """
        for page in self.pages(path, expected, fields, read):
            yield from page.data

    def pages(
        self, path: str, expected: type[Page[T]], fields: Fields, read: Callable[[Callable[[], Page[T]]], Page[T]]
    ) -> Iterator[Page[T]]:
        """Iterate over the pages of a list. The page size halves whenever a response exceeds the size limit."""
        params, limit = dict(fields), PAGE_SIZE

        def next_page() -> Page[T]:
            nonlocal limit
            while True:
                try:
                    return self.find(path, expected, {**params, "limit": limit})
                except Transient as error:
                    if limit == 1 or not is_body_too_large(error):
                        raise
                    limit //= 2

        page_limit = PageLimit(f"Stripe's list of {path}")
        while True:
            yield (page := read(next_page))
            if not page.has_more:
                return
            if not page.data:
                raise Transient(f"Stripe announced another page of {path} after an empty one")
            page_limit.count(page.data[-1].id)
            params["starting_after"] = page.data[-1].id

    def close(self) -> None:
        self._pool.close()


def require_success(response: M | Problem) -> M:
    """Return the object, or raise `Poison` if Stripe returned an error."""
    if isinstance(response, Problem):
        reason = f"Stripe rejected the request: {response.describe()}"
        raise unknown_id(reason) if response.code == "resource_missing" else Poison(reason)
    return response


def intent_path(object_id: str) -> str:
    return f"payment_intents/{quote(object_id, safe='')}"


@contextmanager
def _safe_to_retry() -> Iterator[None]:
    """Convert `OutcomeUnknown` to `Transient` for calls that cannot move money."""
    try:
        yield
    except OutcomeUnknown as error:
        raise Transient(error.reason, retry_after_s=error.retry_after_s) from error


def _parse(response: HttpResponse, expected: type[M]) -> M | Problem:
    """Return the validated object (status 200), or Stripe's error object (400, 402, 404) for the caller to interpret.

    Raises:
        KeyRefused: Stripe rejected the secret key: 401 or 403.
        Incident: The idempotency key was used for a different request, so an operator must investigate.
        Transient: The worker can retry: Stripe sent `Stripe-Should-Retry: true` with its error object, or 429
            `lock_timeout` because the requested object is locked.
        RateLimited: Stripe executed and stored nothing: any other 429.
        OutcomeUnknown: The request may still succeed or fail: an invalid body or any other status. This includes 409
            (the original request is still running) and 500 (which Stripe repeats for the same idempotency key).
    """
    if response.status != 200:
        return _classify_error(response)
    if not is_json(response):
        raise OutcomeUnknown(f"Stripe returned {_describe(response)} without JSON")
    try:
        return expected.model_validate_json(response.body)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False, include_context=False)[0]
        field_path = ".".join(map(str, first["loc"]))
        raise OutcomeUnknown(
            f"Stripe returned {_describe(response)} with an invalid body: {field_path} {first['type']}"
        ) from None


def _classify_error(response: HttpResponse) -> Problem:
    problem, status = _parse_error(response), response.status
    message = _describe(response) + (f": {problem.describe()}" if problem else "")
    if status in {401, 403}:
        raise KeyRefused(message)
    if status == 429:
        kind = Transient if problem is not None and problem.code == "lock_timeout" else RateLimited
        raise kind(message, retry_after_s=retry_after_s(response))
    if problem is None or status not in {400, 402, 404}:
        raise OutcomeUnknown(message, retry_after_s=retry_after_s(response), remembered=_is_replayed(response))
    if problem.type == "idempotency_error":
        raise Incident(message)
    if response.headers.get("stripe-should-retry") == "true":
        raise Transient(message)
    return problem


def _parse_error(response: HttpResponse) -> Problem | None:
    try:
        return ErrorResponse.model_validate_json(response.body).error if is_json(response) else None
    except ValidationError:
        return None


def _describe(response: HttpResponse) -> str:
    """Describe the response, including the request ID that Stripe support needs."""
    request = _REQUEST_ID.fullmatch(response.headers.get("request-id", ""))
    replayed = ", replayed from the first request," if _is_replayed(response) else ""
    return f"status {response.status}{replayed}" + (f" ({request.group()})" if request else "")


def _is_replayed(response: HttpResponse) -> bool:
    return response.headers.get("idempotent-replayed") == "true"
