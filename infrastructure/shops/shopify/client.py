"""A GraphQL client for Shopify that renews its access token, respects the rate limit and classifies errors."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from time import monotonic
from typing import Annotated, Any, Generic, TypeVar
from urllib.parse import urlencode, urlsplit
from uuid import uuid4

import msgspec
from msgspec import Meta, Struct, field
from pydantic import SecretStr

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import Misconfigured, OutcomeUnknown, Poison, RateLimited, Transient, Unavailable
from orderwright.domain.redaction import redact_repr
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.gateways.response_classification import retry_after_s
from orderwright.infrastructure.shops.platform import ShopContext

T = TypeVar("T")
log = get_logger()

API_VERSION = "2026-10"
MAX_COST = 1000
MAX_PAGED_OBJECTS = 24_000
"""Shopify refuses to page beyond 25,000 objects."""
PAGE_INFO = "pageInfo { hasNextPage endCursor }"

_ATTEMPTS = 4
_MAX_WAIT_S = 60
_STATUS_CAUSES = {
    401: "it rejected the access token; check the shop's credentials",
    402: "the shop is frozen until its Shopify bill is paid",
    403: "the app lacks a permission, or a firewall blocked the request",
    404: "check that the url is https://NAME.myshopify.com",
    423: "the shop is locked",
}
_GRANT_ERRORS = {
    b"shop_not_permitted": "the app and the shop must belong to the same organization",
    b"app_not_installed": "install the app in the shop",
}


class Model(Struct, frozen=True, rename="camel"):
    """A part of a response."""


class PageInfo(Model, frozen=True):
    has_next_page: bool
    end_cursor: str | None


class Page(Model, Generic[T], frozen=True):
    nodes: list[T]
    page_info: PageInfo


class _Bucket(Model, frozen=True):
    maximum_available: float
    currently_available: float
    restore_rate: Annotated[float, Meta(gt=0)]


class _Cost(Model, frozen=True):
    requested_query_cost: Annotated[float, Meta(ge=0)]
    throttle_status: _Bucket | None = None


class _Extensions(Model, frozen=True):
    cost: _Cost | None = None


class _ErrorCode(Model, frozen=True):
    code: str = ""


class _Error(Model, frozen=True):
    message: str = ""
    extensions: _ErrorCode = field(default_factory=_ErrorCode)


@redact_repr("data")
class _Envelope(Model, frozen=True):
    data: dict[str, Any] | None = None
    errors: list[_Error] = field(default_factory=list)
    extensions: _Extensions = field(default_factory=_Extensions)


@redact_repr("access_token")
class _Grant(Struct, frozen=True):
    access_token: Annotated[str, Meta(pattern=r"^[!-~]+\Z")]
    expires_in: float = 86_399


class Client:
    """The connection to one shop.

    `now` is the shop's clock just before the last request, and `served_version` the API version of the last response.
    """

    def __init__(self, context: ShopContext) -> None:
        self._settings = settings = context.settings
        if not (settings.token or (settings.key and settings.secret)):
            raise Misconfigured(
                f"shop {context.name}: set key and secret to the app's client ID and secret, or set token"
            )
        if settings.token and settings.key:
            raise Misconfigured(f"shop {context.name}: key and token are both set; remove one")
        if urlsplit(settings.url).path.strip("/"):
            raise Misconfigured(f"shop {context.name}: the url must have no path, like https://NAME.myshopify.com")
        self.now = datetime.min.replace(tzinfo=UTC)
        self.served_version = API_VERSION
        self._sleep = context.sleep
        self._token, self._renew_at = "", 0.0
        self._pool = self._new_pool(headers=lambda: {"X-Shopify-Access-Token": self._token} if self._token else {})
        self._bucket: _Bucket | None = None
        self._answered_at = 0.0
        self._costs: dict[str, float] = {}
        context.exit_stack.callback(self._pool.close)

    def call(self, query: str, expected: type[T], variables: Mapping[str, object] | None = None, size: int = 1) -> T:
        """Execute an operation and return its only field. `size` is the number to which its cost is proportional."""
        body, wait_s = msgspec.json.encode({"query": query, "variables": variables or {}}), 0.0
        for _ in range(_ATTEMPTS):
            if (wait_s := max(wait_s, self._wait_s(query, size))) > 0:
                self._sleep(min(wait_s, _MAX_WAIT_S))
            envelope = self._post(body)
            if cost := envelope.extensions.cost:
                self._costs[query], self._bucket = cost.requested_query_cost / size, cost.throttle_status
            if envelope.data or not any(error.extensions.code == "THROTTLED" for error in envelope.errors):
                return parse(_only_field(envelope), expected)
            wait_s = 1.0
        raise RateLimited("Shopify keeps throttling the requests", retry_after_s=max(self._wait_s(query, size), 1))

    def cost(self, query: str) -> float | None:
        """Return the points per unit of size that Shopify last requested for the query."""
        return self._costs.get(query)

    def pages(
        self, query: str, node: type[T], search: str, resume: Callable[[list[T]], str], **variables: str
    ) -> Iterator[list[T]]:
        """Yield all pages of a search. At the paging limit, `resume` returns the search that continues after a page."""
        after = None
        count = 0
        limit = PageLimit("Shopify's list")
        while True:
            page = self.call(query, Page[object], {"search": search or None, "after": after, **variables})
            nodes = _valid_nodes(page.nodes, node)
            yield nodes
            if not page.page_info.has_next_page:
                return
            after = next_cursor(page.page_info)
            limit.count((search, after), is_empty=not page.nodes)
            count += len(page.nodes)
            if count >= MAX_PAGED_OBJECTS and nodes:
                resumed = resume(nodes)
                if resumed == search:
                    raise Transient(f"Shopify cannot list more than {MAX_PAGED_OBJECTS} results for {search}")
                search = resumed
                after = None
                count = 0

    def _wait_s(self, query: str, size: int) -> float:
        if not (bucket := self._bucket):
            return 0
        needed = min(self._costs.get(query, MAX_COST) * size, MAX_COST, bucket.maximum_available)
        # Only whole seconds count as refill time, which leaves a margin for rounding and latency.
        return (needed - bucket.currently_available) / bucket.restore_rate - int(monotonic() - self._answered_at)

    def _post(self, body: bytes, *, renew: bool = False) -> _Envelope:
        self._authorize(renew=renew)
        started = monotonic()
        response = self._pool.post(f"/admin/api/{API_VERSION}/graphql.json", key=str(uuid4()), body=body)
        if response.status == 401 and not (renew or self._settings.token):  # Shopify did not execute the request
            return self._post(body, renew=True)
        self._answered_at = monotonic()
        _check_status(response)
        self.served_version = response.headers.get("x-shopify-api-version", API_VERSION)
        try:
            date = parsedate_to_datetime(response.headers.get("date", ""))
            self.now = date.replace(tzinfo=date.tzinfo or UTC) - timedelta(seconds=self._answered_at - started)
            return msgspec.json.decode(response.body, type=_Envelope)
        except (ValueError, OverflowError, RecursionError, msgspec.DecodeError):
            raise OutcomeUnknown("Shopify's response is not a GraphQL result with a Date header") from None

    def _authorize(self, *, renew: bool) -> None:
        token = _text(self._settings.token) or self._token
        if not self._settings.token and (renew or not token or monotonic() >= self._renew_at):
            grant = self._request_token()
            token, self._renew_at = grant.access_token, monotonic() + 0.9 * grant.expires_in
        self._token = token

    def _request_token(self) -> _Grant:
        """Use the client credentials grant. Raises `Unavailable`, because the caller's request is not sent."""
        credentials = {"client_id": _text(self._settings.key), "client_secret": _text(self._settings.secret)}
        body = urlencode({"grant_type": "client_credentials", **credentials}).encode()
        with closing(self._new_pool(content_type="application/x-www-form-urlencoded")) as pool:
            try:
                response = pool.post("/admin/oauth/access_token", key=str(uuid4()), body=body)
            except OutcomeUnknown as error:
                raise Unavailable(f"Shopify issued no access token: {error}") from error
        try:
            return msgspec.json.decode(response.body, type=_Grant)
        except (ValueError, RecursionError, msgspec.DecodeError):
            default = "try again later" if response.status >= 429 else "check the shop's url, key and secret"
            advice = next((text for code, text in _GRANT_ERRORS.items() if code in response.body), default)
            raise Unavailable(f"Shopify issued no access token (status {response.status}); {advice}") from None

    def _new_pool(
        self, *, headers: Callable[[], Mapping[str, str]] | None = None, content_type: str = "application/json"
    ) -> ConnectionPool:
        url, timeout_s = self._settings.url, self._settings.timeout_s
        return ConnectionPool(url, threads=1, deadline_s=timeout_s, headers=headers, content_type=content_type)


def parse(value: object, expected: type[T]) -> T:
    """Validate a part of a response. The error names only the place, because values can be personal data."""
    try:
        return msgspec.convert(value, expected)
    except msgspec.ValidationError as error:
        place = re.search(r" - at `([\w$.\[\]]+)`\Z", str(error))
        raise OutcomeUnknown(f"Shopify's response is invalid at {place[1] if place else '$'}") from None


def next_cursor(page: PageInfo) -> str:
    if not page.end_cursor:
        raise OutcomeUnknown("Shopify announced another page without a cursor")
    return page.end_cursor


def _valid_nodes(values: list[object], expected: type[T]) -> list[T]:
    """Skip an invalid node, so that it cannot stop a listing. If a page has several and no valid one, raise."""
    nodes = []
    for value in values:
        try:
            nodes.append(parse(value, expected))
        except OutcomeUnknown as error:
            log.warning("skipped an entry of a list", reason=str(error))
    if len(values) > 1 and not nodes:
        raise OutcomeUnknown("Shopify's response lists only invalid entries")
    return nodes


def _text(secret: SecretStr | None) -> str:
    return reload_secret(secret.get_secret_value()) if secret else ""


def _check_status(response: HttpResponse) -> None:
    status = response.status
    message = f"Shopify responded with status {status}"
    if status == 429:
        raise RateLimited(message, retry_after_s=retry_after_s(response))
    if cause := _STATUS_CAUSES.get(404 if 300 <= status < 400 else status):
        raise Transient(f"{message}: {cause}")
    if status in {400, 422}:
        raise Poison(message)
    if status != 200:
        raise OutcomeUnknown(message, retry_after_s=retry_after_s(response))


def _only_field(envelope: _Envelope) -> object:
    """Return the result. An error voids it, because Shopify replaces the fields that failed with null."""
    if envelope.errors:
        codes = {error.extensions.code for error in envelope.errors}
        message = f"Shopify reported an error: {envelope.errors[0].message[:200]!r}"
        if codes & {"ACCESS_DENIED", "SHOP_INACTIVE"}:
            raise Transient(message)
        is_refused = envelope.data is None and codes.isdisjoint({"", "INTERNAL_SERVER_ERROR", "TIMEOUT"})
        raise Poison(message) if is_refused else OutcomeUnknown(message)
    if not envelope.data:
        raise OutcomeUnknown("Shopify's response has neither data nor errors")
    return next(iter(envelope.data.values()))
