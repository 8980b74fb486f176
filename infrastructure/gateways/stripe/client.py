"""Calls of Stripe's API: forms out, objects in, one call each and never a repeat.

The secret key is in the headers of the channel and nowhere else.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from hashlib import sha256
from typing import TypeVar
from urllib.parse import quote, urlencode
from uuid import uuid4

from pydantic import BaseModel

from orderwright.domain.errors import OutcomeUnknown, Poison, Transient
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.stripe.classify import parse
from orderwright.infrastructure.gateways.stripe.objects import Page, Problem, T
from orderwright.infrastructure.gateways.stripe.secret_key import is_live

M = TypeVar("M", bound=BaseModel)

VERSION = "2026-11-18.endive"
"""Of the API. Only a version of another name may break what works (/api/versioning)."""
LONGEST_KEY = 255

Fields = Mapping[str, str | int]
WITH_CHARGE: Fields = {"expand[]": "latest_charge"}


class Client:
    """Safe for use by many threads."""

    def __init__(self, secret_key: str, *, base_url: str, threads: int, deadline_s: float) -> None:
        self.is_live = is_live(secret_key)
        self._channel = ConnectionPool(
            base_url,
            threads=threads,
            deadline_s=deadline_s,
            headers={"authorization": f"Bearer {secret_key}", "stripe-version": VERSION},
            content_type="application/x-www-form-urlencoded",
        )

    def send(self, path: str, key: str, fields: Fields, expected: type[M]) -> M | Problem:
        """Do something, once for this key."""
        body = urlencode(fields).encode()
        return parse(self._channel.post(f"/v1/{path}", key=key, body=body), expected)

    def note(self, path: str, fields: Fields, expected: type[M]) -> M:
        """Write something down that may as well be written twice. So each try has a new key, for which no error is remembered."""
        with _moving_nothing():
            return insist(self.send(path, f"note-{uuid4()}", fields, expected))

    def find(self, path: str, expected: type[M], fields: Fields | None = None) -> M:
        """Look at something that must be there: our key is of another account if it is not, or of the other mode."""
        query = f"?{urlencode(fields)}" if fields else ""
        with _moving_nothing():
            return insist(parse(self._channel.get(f"/v1/{path}{query}"), expected))

    def list(self, path: str, expected: type[Page[T]], fields: Fields) -> Iterator[T]:
        """All of a list, the newest first. Unlike the search, lists know at once what was done (/search)."""
        wanted = {**fields, "limit": 100}
        while True:
            page = self.find(path, expected, wanted)
            yield from page.data
            if not page.has_more or not page.data:
                return
            wanted["starting_after"] = page.data[-1].id

    def close(self) -> None:
        self._channel.close()


@contextmanager
def _moving_nothing() -> Iterator[None]:
    """Whatever goes wrong, no money has moved, so there is no doubt to be recorded."""
    try:
        yield
    except OutcomeUnknown as error:
        raise Transient(error.reason, retry_after_s=error.retry_after_s) from error


def insist(answer: M | Problem) -> M:
    """No problem is an answer here."""
    if isinstance(answer, Problem):
        raise Poison(f"Stripe refuses the request: {answer.reason}: {answer.message[:300]}")
    return answer


def key_of(key: str) -> str:
    """An idempotency key as Stripe takes it: the keys of orders in other scripts than Latin may be too long."""
    return key if len(key) <= LONGEST_KEY else f"sha256:{sha256(key.encode()).hexdigest()}"


def intent_path(identity: str) -> str:
    return f"payment_intents/{quote(identity, safe='')}"
