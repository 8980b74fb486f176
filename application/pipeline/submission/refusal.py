"""The error for a document that fails validation, and the paths that name its fields."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from orderwright.domain.errors import CommandRefused
from orderwright.domain.public_model import PublicModel
from orderwright.domain.text import join

ROOT = "order"
DISPLAYABLE_NAME = re.compile(r"(?!(?:\D*\d){5})[A-Za-z][A-Za-z0-9_ -]{0,39}")  # at most four digits


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldError(PublicModel):
    """One validation error.

    Attributes:
        field: A path such as `lines[0].quantity`, or `order` for the whole document.
        reason: A human-readable description of the problem.
    """

    field: str
    reason: str


class Refusal(CommandRefused):
    """The submitted document failed validation.

    Attributes:
        errors: The invalid fields and the reasons.
        order_id: The submitted ID, or None if it could not be read.
        undecodable: True if the input could not be read as JSON.
    """

    code = "invalid_request"

    def __init__(
        self, errors: Sequence[FieldError] | str, *, order_id: str | None = None, undecodable: bool = False
    ) -> None:
        if isinstance(errors, str):  # Celery passes only the message when it reads a JSON result
            self.errors: tuple[FieldError, ...] = (FieldError(field=ROOT, reason=errors),)
            message = errors
        else:
            self.errors = tuple(errors)
            message = join("; ", (f"{error.field}: {error.reason}" for error in self.errors))
        self.order_id = order_id
        self.undecodable = undecodable
        super().__init__(message)


def unreadable(reason: str, *, order_id: str | None = None) -> Refusal:
    """Build the error for input that cannot be read as JSON."""
    return Refusal([FieldError(field=ROOT, reason=reason)], order_id=order_id, undecodable=True)


def pointer(path: Sequence[int | str]) -> str:
    """Format `("lines", 0, "quantity")` as `lines[0].quantity`. Omit custom field names that are unsafe to show."""
    if path[:1] == ("fields",):
        path = path[:2] if DISPLAYABLE_NAME.fullmatch(str(path[-1])) else path[:1]
    text = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in path)
    return text.removeprefix(".") or ROOT
