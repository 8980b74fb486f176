"""API errors of the fake Stripe server, in the format of Stripe's error object."""

from typing import Any


class ApiError(Exception):
    """An error response. `replayable` means that execution had started, so retries with the key get the same error."""

    def __init__(self, status: int, kind: str, message: str, *, replayable: bool = True, **extra: Any) -> None:  # noqa: ANN401 - JSON values
        self.status = status
        self.error = {"type": kind, "message": message, **extra}
        self.replayable = replayable
        super().__init__(message)


def invalid_request(message: str, **extra: Any) -> ApiError:  # noqa: ANN401 - JSON values
    return ApiError(400, "invalid_request_error", message, **extra)


def not_found(kind: str, object_id: str) -> ApiError:
    message = f"No such {kind}: '{object_id}'"
    return ApiError(404, "invalid_request_error", message, code="resource_missing", param=kind)
