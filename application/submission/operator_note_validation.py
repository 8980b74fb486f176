"""Validate the free-text notes that operators attach to their actions.

An operator's note is stored with the order, so it must pass the same checks as the note field of a submitted order. For
example, a note must not contain a payment card number.
"""

from pydantic import TypeAdapter, ValidationError

from orderwright.application.submission.card_detection import contains_card_data
from orderwright.application.submission.normalization import one_line
from orderwright.application.submission.schema import Note
from orderwright.application.submission.validation_errors import CARD_DATA, FieldError, Refusal, refusal_of

_NOTE = TypeAdapter(Note)


def parse_note(text: str, field: str = "note") -> str:
    """Return the note, which may be empty, as one line. Raise `Refusal` for `field` if it is invalid."""
    if not text:
        return text
    try:
        note = _NOTE.validate_python(one_line(text))
    except ValidationError as invalid:
        raise Refusal([FieldError(field=field, reason=error.reason) for error in refusal_of(invalid).errors]) from None
    if contains_card_data(note):
        raise Refusal([FieldError(field=field, reason=CARD_DATA)])
    return note
