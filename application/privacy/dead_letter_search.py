"""Find dead-lettered messages that mention a customer, so that a GDPR erasure or export can include those messages.

The pipeline rejected these messages, so no stored order links them to a customer. This module therefore searches the
message text.
"""

import re
from collections.abc import Iterator, Sequence

from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterStore, Filter, FilterTerm

BATCH_SIZE = 10
"""Small, because a message can be 2.5 MiB."""
_MESSAGES = Filter((FilterTerm("kind", ("message",)),))
_ESCAPED = re.compile(r"\\u([0-9a-fA-F]{4})")
_MIN_DISTINCTIVE_LENGTH = 4


def dead_letters_mentioning(dead_letters: DeadLetterStore, identifiers: Sequence[str]) -> Iterator[DeadLetterRecord]:
    """Yield the messages whose body or headers contain one of the identifiers as a whole word."""
    if not identifiers:
        return
    pattern, after = _pattern(identifiers), 0
    while page := dead_letters.page(_MESSAGES, after=after, limit=BATCH_SIZE):
        after = page[-1].id
        yield from (record for record in dead_letters.get([row.id for row in page]) if pattern.search(_text(record)))


def _pattern(identifiers: Sequence[str]) -> re.Pattern[str]:
    """Build the search pattern. A short identifier is ambiguous, so it matches only as a `customer_id` value."""
    alternatives = []
    for identifier in identifiers:
        escaped = re.escape(identifier)
        if len(identifier) < _MIN_DISTINCTIVE_LENGTH:
            escaped = rf'(?<=customer_id":"){escaped}|(?<=customer_id": "){escaped}'
        alternatives.append(rf"(?<![\w.+-])(?:{escaped})(?![\w+-])")
    return re.compile("|".join(alternatives), re.IGNORECASE)


def _text(record: DeadLetterRecord) -> str:
    """Return the searchable text of a message, with JSON Unicode escapes decoded."""
    headers = " ".join(str(value) for value in record.headers.values())
    text = f"{record.message_id} {headers} {(record.body or b'').decode('utf-8', 'replace')}"
    return _ESCAPED.sub(lambda match: chr(int(match[1], 16)), text)
