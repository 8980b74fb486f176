"""A request that is refused, in the words of Stripe's error object."""

from typing import Any


class Refusal(Exception):
    """`remembered`: the request had begun, so a repeat with the same key is answered the same."""

    def __init__(self, status: int, kind: str, message: str, *, remembered: bool = True, **more: Any) -> None:  # noqa: ANN401 - fields of JSON
        self.status = status
        self.error = {"type": kind, "message": message, **more}
        self.remembered = remembered
        super().__init__(message)


def invalid(message: str, **more: Any) -> Refusal:  # noqa: ANN401 - fields of JSON
    return Refusal(400, "invalid_request_error", message, **more)


def missing(kind: str, identity: str) -> Refusal:
    message = f"No such {kind}: '{identity}'"
    return Refusal(404, "invalid_request_error", message, code="resource_missing", param=kind)
