"""Requests to WooCommerce: authentication, paging and the classification of replies."""

import hmac
import json
import re
import time
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from secrets import token_hex
from typing import Any, NamedTuple, NoReturn
from urllib.parse import quote, urlencode

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import Misconfigured, OutcomeUnknown, Poison, RateLimited, Transient, Unavailable
from orderwright.infrastructure.gateways.connection import HttpResponse, is_body_too_large
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.gateways.response_classification import retry_after_s
from orderwright.infrastructure.shops.platform import ShopContext

PAGE_SIZE = 100
Resource = dict[str, Any]

log = get_logger()

_JSON_START = re.compile(
    r"<(?P<tag>script|style)\b.*?(?:</(?P=tag)>|\Z)|<!--.*?(?:-->|\Z)"  # HTML that can contain other JSON
    r'|(?P<objects>\[\s*\{\s*"|\{\s*"|\[\s*(?:null|false)\s*[,\]])'
    r"|(?<![^\s>\ufeff])(?P<empty>\[\])(?=\s*(?:<|\n|\Z))",
    re.DOTALL,
)
_API_ADVICE = (
    "check that url is the shop's home page, that WooCommerce is active, that Settings > Permalinks in WordPress is "
    "not set to Plain, and that no firewall or maintenance page covers /wp-json/"
)


class Refused(Poison):
    """WooCommerce refused a request with this error code."""

    def __init__(self, reason: str, code: str) -> None:
        self.code = code
        super().__init__(reason)


class Forbidden(Transient):
    """The shop rejected the key, or the key's user lacks a right."""


class NoRoute(Transient):
    """The shop lacks an endpoint, because it is too old or a feature is off."""


class Page(NamedTuple):
    """A page of a list. `now` is the shop's clock before the request."""

    items: list[Resource]
    has_more: bool
    now: datetime


class Client:
    """A client that returns only objects with a numeric `id`, except from `request`."""

    def __init__(self, context: ShopContext) -> None:
        settings = self._settings = context.settings
        if not (settings.key and settings.secret):
            raise Misconfigured(
                f"shops.{context.name} needs key and secret; create them with the permission Read/Write under "
                "WooCommerce > Settings > Advanced > REST API"
            )
        self._credentials = settings.key.get_secret_value(), settings.secret.get_secret_value()
        self._base = f"{settings.url.rstrip('/')}/wp-json/wc/v3"
        self._headers: dict[str, str] = {}
        # PHP's own web server sends no length. A truncated reply is noticed, because it is not valid JSON.
        self._pool = ConnectionPool(
            self._base, threads=1, deadline_s=settings.timeout_s, headers=lambda: self._headers, until_close=True
        )
        context.exit_stack.callback(self._pool.close)

    def get(self, path: str, **query: object) -> Resource:
        return _resource(self.request(path, query)[0])

    def post(self, path: str, body: object, **query: object) -> Resource:
        return _resource(self.request(path, query, body)[0])

    def update(self, path: str, changes: list[Resource], fields: str) -> list[Resource]:
        """Update objects in turn, and return for each its `id` and these fields, or `error`."""
        # WordPress selects the fields of a nested list only by position. Whole products can exceed the size limit.
        names = ["id", "error", *fields.split(",")]
        selection = ",".join(f"update.{index}.{name}" for index in range(len(changes)) for name in names)
        reply, _ = self.request(f"{path}/batch", {"_fields": selection}, {"update": changes})
        results = _resources(reply.get("update") if isinstance(reply, dict) else None)
        if [result["id"] for result in results] != [change["id"] for change in changes]:
            raise OutcomeUnknown("the shop's reply to a batch does not list the objects that were sent")
        return results

    def page(self, path: str, offset: int = 0, size: int = PAGE_SIZE, /, **query: object) -> Page:
        started = time.monotonic()
        reply, headers = self.request(path, {"per_page": size, "offset": offset, **query})
        # Without one of its refunds or notes, an order would be misread. Any other list is useful without an entry.
        items = _resources(reply, skip_damaged=not path.startswith("/orders/"))
        total = headers.get("x-wp-total", "")
        now = datetime.now(UTC)
        with suppress(ValueError, OverflowError):
            now = parsedate_to_datetime(headers.get("date", "")).replace(tzinfo=UTC)
        has_more = isinstance(reply, list) and len(reply) >= size
        if re.fullmatch(r"[0-9]{1,12}", total):  # PHP omits the header after it has printed a warning
            has_more = int(total) > offset + size
        return Page(items, has_more, now - timedelta(seconds=time.monotonic() - started))

    def pages(self, path: str, **query: object) -> Iterator[Page]:
        """Yield a list in the order of its IDs. An object that leaves the list meanwhile hides no other.

        The API has only offsets, so each page must overlap the previous one. Otherwise the offset moves back.
        """
        offset = last_id = 0
        size = PAGE_SIZE
        limit = PageLimit(f"the shop's list of {path[1:]}")
        while True:
            try:
                page = self.page(path, offset, size, orderby="id", order="asc", **query)
            except OutcomeUnknown as error:
                if size <= 2 or not is_body_too_large(error):
                    raise
                size = max(size // 2, 2)
                continue
            if offset and not (page.items and page.items[0]["id"] <= last_id):
                offset = max(offset - size // 2, 0)
                continue
            yield page._replace(items=[item for item in page.items if item["id"] > last_id])
            if not page.has_more:
                return
            if len(page.items) < 2:
                raise Transient(f"the shop counts more {path[1:]} than it lists; check the rights of the key's user")
            limit.count((page.items[0]["id"], page.items[-1]["id"]))
            offset, last_id = offset + len(page.items) - 1, max(last_id, page.items[-1]["id"])

    def all(self, path: str, **query: object) -> Iterator[Resource]:
        return (item for page in self.pages(path, **query) for item in page.items)

    def request(self, path: str, query: Mapping[str, object], body: object = None) -> tuple[object, Mapping[str, str]]:
        """Send a GET, or a POST if there is a body. Return the JSON and the headers of the reply."""
        # The random parameter keeps page caches from answering.
        parameters = {name: str(value) for name, value in query.items()} | {"_": token_hex(8)}
        parameters |= self._authenticate("GET" if body is None else "POST", path, parameters)
        target = f"{path}?{urlencode(parameters, quote_via=quote, safe=',')}"
        if body is None:
            response = self._pool.get(target)
        else:
            response = self._pool.post(target, key=parameters["_"], body=json.dumps(body).encode())
        return decode(response), response.headers

    def _authenticate(self, method: str, path: str, parameters: dict[str, str]) -> dict[str, str]:
        """Return the query parameters that authenticate a request, or put the credentials in the pool's headers."""
        key, secret = map(reload_secret, self._credentials)
        if self._base.startswith("http:"):  # without TLS, WooCommerce accepts only OAuth 1.0a
            oauth = {
                "oauth_consumer_key": key,
                "oauth_nonce": parameters["_"],
                "oauth_signature_method": "HMAC-SHA256",
                "oauth_timestamp": str(int(time.time())),
            }
            signed = method, self._base + path, urlencode(sorted((parameters | oauth).items()), quote_via=quote)
            text = "&".join(quote(part, safe="") for part in signed)
            signature = hmac.digest(f"{secret}&".encode(), text.encode(), "sha256")
            return oauth | {"oauth_signature": b64encode(signature).decode()}
        if self._settings.keys_in_url:
            return {"consumer_key": key, "consumer_secret": secret}
        self._headers = {"authorization": f"Basic {b64encode(f'{key}:{secret}'.encode()).decode()}"}
        return {}


def decode(response: HttpResponse) -> object:
    """Return the JSON of a successful reply. Errors omit the shop's own message, which can quote personal data."""
    status, reply = response.status, _find_json(response.body)
    code = error_code(reply)
    if isinstance(reply, dict) and code and status < 300:  # PHP cannot set the status after it has printed a warning
        data = reply.get("data")
        status = data["status"] if isinstance(data, dict) and isinstance(data.get("status"), int) else 500
    if code or status not in {200, 201}:
        _raise_for_status(status, code, response)
    if reply is None:
        raise OutcomeUnknown(f"the shop's reply is not JSON; {_API_ADVICE}")
    return reply


def _raise_for_status(status: int, code: str, response: HttpResponse) -> NoReturn:
    failure, delay_s = f"the shop returned status {status}" + (f" ({code})" if code else ""), retry_after_s(response)
    if status == 429:
        raise RateLimited(failure, retry_after_s=delay_s)
    if status == 503 and delay_s is not None:  # the maintenance page, which WordPress sends before it loads the shop
        raise Unavailable(failure, retry_after_s=delay_s)
    if 300 <= status < 400:
        target = re.split(r"/wp-json|[?#]", response.headers.get("location", ""))[0][:200]
        raise Transient(f"the shop redirects to {target!r}; set url to the shop's final address, or {_API_ADVICE}")
    if status in {401, 403} and code:
        raise Forbidden(
            f"{failure}; check key and secret, that the key has the permission Read/Write and belongs to a shop "
            "manager, and that url is the site address in WordPress. If the web server drops the Authorization header, "
            "set keys_in_url = true"
        )
    if code == "rest_no_route":
        raise NoRoute(f"{failure}; {_API_ADVICE}")
    if 400 <= status < 500 and status != 408:
        raise Refused(failure, code) if code else Transient(f"{failure} without an API error; {_API_ADVICE}")
    raise OutcomeUnknown(f"{failure}; if this continues, see the shop's PHP error log", retry_after_s=delay_s)


def error_code(reply: object) -> str:
    """Return the code of a WordPress error object, or an empty string for anything else."""
    if not (isinstance(reply, dict) and "code" in reply and "message" in reply):
        return ""
    return str(reply["code"]) if re.fullmatch(r"[\w-]{1,80}", str(reply["code"])) else "unknown_error"


def _find_json(body: bytes) -> object:
    """Skip a byte order mark and PHP warnings around the JSON, but take none from a web page."""
    text = body.decode(errors="replace")
    start = None
    for match in _JSON_START.finditer(text):
        if match["objects"]:
            start = match.start()
            break
        if match["empty"] and start is None:  # it may be part of a warning, so objects after it count instead
            start = match.start()
    if start is not None and "<html" not in text[:start].lower():
        with suppress(ValueError, RecursionError):
            return json.JSONDecoder().raw_decode(text, start)[0]
    return None


def _resource(reply: object) -> Resource:
    if not (isinstance(reply, dict) and isinstance(reply.get("id"), int)):
        raise OutcomeUnknown("the shop's reply is not an object with an ID; a plugin may be changing the REST API")
    return reply


def _resources(reply: object, *, skip_damaged: bool = False) -> list[Resource]:
    """Return the objects of a list. If several entries are damaged and none is valid, the reply itself is damaged."""
    if not isinstance(reply, list):
        raise OutcomeUnknown("the shop's reply is not a list; a plugin may be changing the REST API")
    valid = [item for item in reply if isinstance(item, dict) and isinstance(item.get("id"), int)]
    if skip_damaged and len(valid) < len(reply) and (valid or len(reply) == 1):
        log.warning("the shop listed entries without an ID, which are skipped", count=len(reply) - len(valid))
        return valid
    return [_resource(item) for item in reply]
