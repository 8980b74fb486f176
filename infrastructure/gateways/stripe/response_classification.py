"""Convert a Stripe API response to a validated object or an exception.

The exception type tells the worker whether a retry is allowed and whether Stripe may have executed the request. See
docs.stripe.com/error-low-level, docs.stripe.com/api/idempotent_requests and docs.stripe.com/rate-limits.
"""

import re
from typing import TypeVar

from pydantic import BaseModel, ValidationError

from orderwright.domain.errors import Incident, OutcomeUnknown, RateLimited, Transient
from orderwright.domain.outside_text import quote
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.response_classification import is_json, retry_after_s
from orderwright.infrastructure.gateways.stripe.objects import ErrorResponse, Problem

M = TypeVar("M", bound=BaseModel)

_REQUEST_ID = re.compile(r"req_\w{1,50}")


class KeyRefused(Transient):
    """Raised when the secret key is invalid or lacks the required permission."""


def parse(response: HttpResponse, expected: type[M]) -> M | Problem:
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
    message = _describe(response) + (f": {problem.reason}: {quote(problem.message[:300])}" if problem else "")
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
