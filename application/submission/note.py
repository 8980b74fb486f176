"""What a person writes beside a decision is kept as long as an order's note, and keeps to the same rules."""

from pydantic import TypeAdapter, ValidationError

from orderwright.application.submission.card_detection import holds_card_data
from orderwright.application.submission.errors import CARD_DATA, FieldError, Refusal, refusal_of
from orderwright.application.submission.normalization import one_line
from orderwright.application.submission.schema import Note

_NOTE = TypeAdapter(Note)


def parse_note(text: str, field: str = "note") -> str:
    """The note, which may be empty, on one line. Raise `Refusal`, which calls it `field`."""
    if not text:
        return text
    try:
        note = _NOTE.validate_python(one_line(text))
    except ValidationError as invalid:
        raise Refusal([FieldError(field=field, reason=error.reason) for error in refusal_of(invalid).errors]) from None
    if holds_card_data(note):
        raise Refusal([FieldError(field=field, reason=CARD_DATA)])
    return note
