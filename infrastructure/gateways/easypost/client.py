"""An HTTP client for EasyPost. When a request fails, the exception type tells the worker whether to retry."""

from base64 import b64encode
from contextlib import closing
from typing import TypeVar
from urllib.parse import urlsplit
from uuid import uuid4

import orjson
from pydantic import BaseModel, JsonValue, ValidationError

from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import InsufficientFunds, Misconfigured, OutcomeUnknown, Poison, RateLimited, Transient
from orderwright.domain.shipping import LabelDocument, LabelMediaType
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.easypost.objects import ErrorBody, TrackerList
from orderwright.infrastructure.gateways.response_classification import retry_after_s

M = TypeVar("M", bound=BaseModel)

_UNDECIDED = ("IN_PROGRESS", "TIMED_OUT", "NO_RESPONSE")
"""Endings of the error codes after which EasyPost may still complete the request."""
_VERIFICATION_OUTAGES = {"ADDRESS.VERIFY.UNAVAILABLE", "ADDRESS.VERIFY.UPSTREAM_UNAVAILABLE"}
_FUNDS_RETRY_S = 300.0
_FILE_TYPES: dict[bytes, LabelMediaType] = {
    b"\x89PNG": "image/png",
    b"%PDF-": "application/pdf",
    b"^XA": "application/zpl",
}


class Rejected(Poison):
    """EasyPost rejected the request. `detail` may contain personal data, so it is not part of the message."""

    def __init__(self, code: str, detail: str) -> None:
        self.code = code
        self.detail = detail
        super().__init__(f"EasyPost rejected the request ({code})")


class Client:
    """Thread-safe client. `timeout_s` limits each HTTP request."""

    def __init__(self, api_key: str, *, base_url: str, connections: int, timeout_s: float) -> None:
        self._mode = {"EZTK": "test", "EZAK": "live"}.get(api_key[:4], "")
        self._origin = urlsplit(base_url)[:2]
        self._timeout_s = timeout_s
        self._api_key = api_key
        self._secrets: tuple[bytes, ...] = ()
        self._pool = ConnectionPool(base_url, threads=connections, deadline_s=timeout_s, headers=self._headers)

    def get(self, path: str, model: type[M]) -> M:
        return parse(self._pool.get(f"/v2{path}"), model, self._secrets)

    def post(self, path: str, body: object, model: type[M]) -> M:
        # The pool always sends an idempotency key, but EasyPost does not support them.
        return parse(self._pool.post(f"/v2{path}", key=uuid4().hex, body=orjson.dumps(body)), model, self._secrets)

    def download(self, url: str) -> LabelDocument:
        """Fetch a label file. The file host does not receive the API key, and errors omit the unprotected URL."""
        parts = urlsplit(url)
        if parts.scheme != "https" and parts[:2] != self._origin:
            raise OutcomeUnknown("the label was bought, but the URL of its file does not use HTTPS")
        try:
            pool = ConnectionPool(f"{parts.scheme}://{parts.netloc}", threads=1, deadline_s=self._timeout_s)
            with closing(pool):
                response = pool.get(parts.path + (f"?{parts.query}" if parts.query else ""))
        except (Transient, Misconfigured) as error:
            raise OutcomeUnknown(f"the label was bought, but its download failed: {error}") from None
        for signature, media_type in _FILE_TYPES.items():
            if response.status == 200 and signature in response.body[:1024]:
                return LabelDocument(media_type=media_type, content=bytes(response.body))
        raise OutcomeUnknown(f"the label was bought, but its URL returned status {response.status} and no label file")

    def check(self) -> str:
        """Verify the API key and return its mode: "test", "live" or "" if its prefix is unknown."""
        self.get("/trackers?page_size=1", TrackerList)
        return self._mode

    def close(self) -> None:
        self._pool.close()

    def _headers(self) -> dict[str, str]:
        """Authenticate with the current key. Remember each key, so that `parse` can redact it from errors."""
        api_key = reload_secret(self._api_key).encode()
        credentials = b64encode(api_key + b":")
        if credentials not in self._secrets:
            self._secrets = (credentials, api_key, *self._secrets)
        return {"authorization": f"Basic {credentials.decode()}"}


def parse(response: HttpResponse, model: type[M], secrets: tuple[bytes, ...] = ()) -> M:
    """Return the body of a successful response. Only a well-formed 4xx error counts as a rejection."""
    status = response.status
    if status == 429:
        raise RateLimited("EasyPost's rate limit was exceeded", retry_after_s=retry_after_s(response))
    if status == 402:
        raise InsufficientFunds("the EasyPost wallet has insufficient funds", retry_after_s=_FUNDS_RETRY_S)
    if status in {401, 403}:
        raise Transient(f"EasyPost returned status {status}: check easypost_api_key")
    try:
        if status in {200, 201}:
            return model.model_validate_json(response.body)
        body = bytes(response.body)
        for secret in secrets:  # an error may quote the request's headers
            body = body.replace(secret, b"[redacted]")
        error = ErrorBody.model_validate_json(body).error
    except ValidationError:
        raise OutcomeUnknown(f"EasyPost returned status {status} with an invalid body") from None
    if status not in {400, 404, 409, 422} or error.code.endswith(_UNDECIDED) or error.code in _VERIFICATION_OUTAGES:
        raise OutcomeUnknown(f"EasyPost returned status {status} ({error.code})")
    raise Rejected(error.code, flatten([error.message, error.errors]))


def flatten(message: JsonValue) -> str:
    """Return an EasyPost message, which may be nested, as one line."""
    if isinstance(message, dict | list):
        return " ".join(filter(None, map(flatten, message.values() if isinstance(message, dict) else message)))
    return "".join(filter(str.isprintable, " ".join(str(message or "").split())))
