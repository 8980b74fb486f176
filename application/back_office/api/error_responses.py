"""Convert between Python exceptions and HTTP error responses (RFC 9457 problem details)."""

from http import HTTPStatus

from msgspec import Struct
from msgspec.structs import replace

from orderwright.application.back_office.api.submission import OrderConflict
from orderwright.application.pipeline.commands.result import ConfirmationRequired, KeyConflict, OrderChanged
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.submission import FieldError, Refusal
from orderwright.domain import errors
from orderwright.domain.text import TextValue

MEDIA_TYPE = "application/problem+json"
TYPE_PREFIX = "urn:orderwright:problem:"

_TYPES: dict[str, tuple[type[errors.OrderwrightError], int]] = {  # subclasses come before their base classes
    "permission-denied": (errors.PermissionDenied, 403),
    "not-found": (errors.NotFound, 404),
    "order-conflict": (OrderConflict, 409),
    "order-changed": (OrderChanged, 409),
    "idempotency-key-reused": (KeyConflict, 422),
    "invalid-request": (Refusal, 422),
    "command-refused": (errors.CommandRefused, 422),
    "damaged-order": (DamagedOrder, 500),
    "intake-closed": (errors.IntakeClosed, 503),
    "database-unavailable": (errors.StoreUnavailable, 503),
    "broker-unavailable": (errors.BrokerUnavailable, 503),
    "temporary-failure": (errors.Transient, 503),
}


class Problem(Struct, frozen=True, kw_only=True):
    """An error (RFC 9457). Branch on `code`, `type` and `status`; the wording of `detail` may change."""

    type: str = "about:blank"
    title: str
    status: int
    detail: str
    errors: tuple[FieldError, ...] = ()
    code: str | None = None
    values: tuple[TextValue, ...] = ()


def http_problem(status: int, detail: str) -> Problem:
    """Return a problem that its status code describes fully."""
    return Problem(title=HTTPStatus(status).phrase, status=status, detail=detail)


def to_problem(error: Exception) -> Problem | None:
    """Describe an error that the caller can act on. Return None for an internal error."""
    name = next((name for name, (kind, _) in _TYPES.items() if isinstance(error, kind)), None)
    if name is None:
        return None
    status = _TYPES[name][1]
    fields: tuple[FieldError, ...] = ()
    if isinstance(error, Refusal):
        status, fields = 400 if error.undecodable else status, error.errors
    elif isinstance(error, errors.CommandRefused) and error.field:
        fields = (FieldError(field=error.field, reason=error.reason),)
    title = name.replace("-", " ").capitalize()
    problem = Problem(type=TYPE_PREFIX + name, title=title, status=status, detail=str(error), errors=fields)
    if isinstance(error, errors.CommandRefused):
        return replace(problem, code=error.code, values=error.values)
    return problem


def to_error(problem: Problem) -> errors.OrderwrightError:
    """Convert an error response to the exception that a client connected directly to the database would get."""
    error = _exception(problem)
    if isinstance(error, errors.CommandRefused):
        error.code = problem.code
        error.values = problem.values
    return error


def _exception(problem: Problem) -> errors.OrderwrightError:
    name = problem.type.removeprefix(TYPE_PREFIX)
    kind = _TYPES[name][0] if name in _TYPES else _class_for_status(problem.status)
    if problem.code == ConfirmationRequired.code:
        kind = ConfirmationRequired
    if kind is DamagedOrder:
        return errors.Poison(problem.detail)
    if issubclass(kind, Refusal):
        return kind(problem.errors, undecodable=problem.status == 400)
    if issubclass(kind, errors.CommandRefused) and problem.errors:
        return kind(problem.errors[0].reason, field=problem.errors[0].field)
    return kind() if kind is errors.IntakeClosed else kind(problem.detail)


def _class_for_status(status: int) -> type[errors.OrderwrightError]:
    """Return the exception class for an error response without a known problem type.

    Such a 404 means that the URL is wrong, so it must not be reported as a missing order.
    """
    if status in {401, 403}:
        return errors.PermissionDenied
    if status in {400, 409, 413, 422}:
        return errors.CommandRefused
    return errors.OutcomeUnknown if status >= 500 or status == 408 else errors.Misconfigured
