"""Convert an external service's HTTP response to a validated result or an exception.

The exception type tells the worker what to do next, such as retry later or move the job to the dead-letter queue. If a
response is malformed, the worker must assume that the service may have executed the request.
"""

from typing import NoReturn, TypeVar

from pydantic import TypeAdapter, ValidationError

from orderwright.application.support.concurrency.retry_after import parse_retry_after
from orderwright.domain.errors import Incident, LookupNotOffered, OutcomeUnknown, Poison, RateLimited, Transient
from orderwright.domain.outside_text import is_code, quote
from orderwright.infrastructure.gateways.card_number_masking import CARD_NUMBER, mask_card_numbers
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.responses import Problem

M = TypeVar("M")


def parse(response: HttpResponse, expected: TypeAdapter[M]) -> M:
    """Return the validated body of a 200 (success) or 402 (rejection) response.

    Raises:
        RateLimited: The service asks for fewer requests: 429, or 503 with Retry-After.
        Transient: The credentials are at fault, not the order, so the worker retries: 401, 403 or 407.
        Incident: An operator must investigate a conflict on the idempotency key or the resource (409), or a card
            number in the body.
        Poison: The request is invalid, so the job goes to the dead-letter queue: 400, 422, or another 4xx (except
            408) with a valid error body. Without that body, the response may come from a proxy.
        OutcomeUnknown: The service may have executed the request: any other status, or an invalid result body.
    """
    if response.status not in {200, 402}:
        _raise_for_status(response)
    if not is_json(response):
        raise OutcomeUnknown(
            f"expected uncompressed UTF-8 JSON, but the service returned status {response.status} with "
            f"{_describe_content_type(response.headers.get('content-type'))}"
        )
    try:
        return expected.validate_json(response.body)
    except ValidationError as error:
        raise _invalid_body_error(response.status, error) from None  # the ValidationError would leak the body


def parse_status_lookup(response: HttpResponse, expected: TypeAdapter[M]) -> M | None:
    """Parse the response to a status lookup. Return None if the service reports `unknown_key`.

    Any other 404 raises `OutcomeUnknown`, because a 404 from a proxy must not lead to a second charge.
    """
    if response.status in {405, 501}:
        raise LookupNotOffered(f"status {response.status}")
    if response.status != 404:
        return parse(response, expected)
    if has_error_code(response, 404, "unknown_key"):
        return None
    cause = "without the error code unknown_key"
    if not is_json(response):
        cause = (
            f"with {_describe_content_type(response.headers.get('content-type'))}; the error code unknown_key counts "
            "only in uncompressed UTF-8 JSON with the header Content-Type: application/json"
        )
    raise LookupNotOffered(
        f"cannot tell whether the service executed the request: its status lookup returned 404 {cause}"
    )


def has_error_code(response: HttpResponse, status: int, error: str) -> bool:
    """Return whether the response has this status and error code."""
    problem = _parse_problem(response) if response.status == status else None
    return problem is not None and problem.error == error


def _raise_for_status(response: HttpResponse) -> NoReturn:
    status, delay_s, problem = response.status, retry_after_s(response), _parse_problem(response)
    message = f"status {status}" + (f": {_describe_problem(problem)}" if problem else "")
    if status == 429 or (status == 503 and delay_s is not None):
        raise RateLimited(message, retry_after_s=delay_s)
    if status in {401, 403, 407}:
        raise Transient(message)
    if status == 409:
        raise Incident(message)
    if status in {400, 422} or (400 <= status < 500 and status != 408 and problem is not None):
        raise Poison(message)
    raise OutcomeUnknown(message, retry_after_s=delay_s)


def _describe_problem(problem: Problem) -> str:
    message = problem.message[:200]
    return f"{problem.error}: {quote(message)}" if is_code(problem.error) else quote(f"{problem.error}: {message}")


def _invalid_body_error(status: int, error: ValidationError) -> OutcomeUnknown | Incident:
    """Build the error for an invalid body. The request may have taken effect.

    A card number is an incident, because the response cannot be stored and a retry would return it again.
    """
    details = error.errors(include_url=False, include_input=False)
    returned = f"the service returned status {status}"
    if any(detail["type"] == CARD_NUMBER for detail in details):
        return Incident(f"{returned} with a card number in the body; the response was discarded")
    problems = [f"{detail['type']} at {'.'.join(map(str, detail['loc'])) or 'the top level'}" for detail in details[:3]]
    return OutcomeUnknown(f"{returned} with an invalid response body: {', '.join(problems)}")


def is_json(response: HttpResponse) -> bool:
    """Return whether the headers declare uncompressed UTF-8 JSON. The client never requests compression."""
    content_type, _, parameters = response.headers.get("content-type", "").lower().partition(";")
    charset = parameters.replace(" ", "").replace('"', "")
    uncompressed = response.headers.get("content-encoding", "identity").lower() == "identity"
    return uncompressed and content_type.strip() == "application/json" and charset in {"", "charset=utf-8"}


def _describe_content_type(content_type: str | None) -> str:
    return "no content type" if content_type is None else repr(mask_card_numbers(content_type[:100]))


def _parse_problem(response: HttpResponse) -> Problem | None:
    try:
        return Problem.model_validate_json(response.body) if is_json(response) else None
    except ValidationError:
        return None


def retry_after_s(response: HttpResponse) -> float | None:
    """Return the delay that the response requests, or None."""
    return parse_retry_after(response.headers.get("retry-after", ""))
