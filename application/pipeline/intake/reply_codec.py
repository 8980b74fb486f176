"""Encode and decode the JSON reply to an order submission."""

from typing import Annotated, Literal

import orjson
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Outcome, Refused
from orderwright.application.pipeline.submission import FieldError
from orderwright.domain.errors import UndecodableMessage


class _Error(BaseModel):
    field: str
    reason: str


class _Reply(BaseModel):
    """The reply format. Unknown fields are ignored, because a newer intake worker may add some."""

    model_config = ConfigDict(strict=True, frozen=True, hide_input_in_errors=True)

    order_id: str | None
    status: Literal["accepted", "already_known", "refused"]
    errors: Annotated[list[_Error], Field(max_length=100)] = []
    is_reserved: bool | None = None


def encode_outcome(outcome: Outcome) -> bytes:
    """Encode an outcome, for example as `{"order_id":"A","status":"accepted","errors":[]}`."""
    if isinstance(outcome, Refused):
        return orjson.dumps({"order_id": outcome.order_id, "status": "refused", "errors": outcome.errors})
    status = "accepted" if isinstance(outcome, Accepted) else "already_known"
    reservation = {} if outcome.is_reserved is None else {"is_reserved": outcome.is_reserved}
    return orjson.dumps({"order_id": outcome.order_id, "status": status, "errors": [], **reservation})


def decode_outcome(body: bytes) -> Outcome:
    """Decode a reply. Raise `UndecodableMessage` if it is malformed."""
    try:
        reply = _Reply.model_validate_json(body)
    except ValidationError:
        raise UndecodableMessage("the message is not a valid reply to an order submission") from None
    if reply.status == "refused":
        errors = tuple(FieldError(field=error.field, reason=error.reason) for error in reply.errors)
        return Refused(order_id=reply.order_id, errors=errors)
    kind = Accepted if reply.status == "accepted" else AlreadyKnown
    return kind(order_id=reply.order_id or "", is_reserved=reply.is_reserved)
