"""Low-level Stripe API client. It sends form-encoded requests, parses the responses and never retries.

The client passes the Stripe secret key to its connection pool as an HTTP header and keeps no other copy.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from operator import call
from typing import TypeVar
from urllib.parse import quote, urlencode
from uuid import uuid4

from pydantic import BaseModel

from orderwright.application.ports.payment_bindings import PaymentBindings
from orderwright.domain import outside_text
from orderwright.domain.errors import OutcomeUnknown, Poison, Transient
from orderwright.infrastructure.gateways.connection import is_body_too_large
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.stripe.object_ownership import Installation
from orderwright.infrastructure.gateways.stripe.objects import Page, Problem, T
from orderwright.infrastructure.gateways.stripe.response_classification import parse
from orderwright.infrastructure.gateways.stripe.secret_key import is_live

M = TypeVar("M", bound=BaseModel)

VERSION = "2026-11-18.endive"
"""The pinned API version. Only a version with a different release name has breaking changes (/api/versioning)."""

PAGE_SIZE = 100

Fields = Mapping[str, str | int]
WITH_CHARGE: Fields = {"expand[]": "latest_charge"}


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
        self.is_live = is_live(secret_key)
        self._pool = ConnectionPool(
            base_url,
            threads=threads,
            deadline_s=deadline_s,
            headers={"authorization": f"Bearer {secret_key}", "stripe-version": VERSION},
            content_type="application/x-www-form-urlencoded",
        )

    def send(self, path: str, key: str, fields: Fields, expected: type[M]) -> M | Problem:
        """Send a POST request with an idempotency key."""
        key, fields = self.installation.scope(key, fields)
        body = urlencode(fields).encode()
        return parse(self._pool.post(f"/v1/{path}", key=key, body=body), expected)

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
            return parse(self._pool.get(f"/v1/{path}{query}"), expected)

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

        while True:
            yield (page := read(next_page))
            if not page.has_more or not page.data:
                return
            params["starting_after"] = page.data[-1].id

    def close(self) -> None:
        self._pool.close()


@contextmanager
def _safe_to_retry() -> Iterator[None]:
    """Convert `OutcomeUnknown` to `Transient` for calls that cannot move money."""
    try:
        yield
    except OutcomeUnknown as error:
        raise Transient(error.reason, retry_after_s=error.retry_after_s) from error


def require_success(response: M | Problem) -> M:
    """Return the object, or raise `Poison` if Stripe returned an error."""
    if isinstance(response, Problem):
        raise Poison(f"Stripe rejected the request: {response.reason}: {outside_text.quote(response.message[:300])}")
    return response


def intent_path(object_id: str) -> str:
    return f"payment_intents/{quote(object_id, safe='')}"
