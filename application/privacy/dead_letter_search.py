"""The dead letters in which somebody is found. Such a message was never an order, so its body is all there is to look at."""

import re
from collections.abc import Iterator, Sequence

from orderwright.application.ports.dead_letters import DeadLetterRecord, Filter, Letters, Term

AT_ONCE = 10
"""Each may be of 2.5 MiB."""
_MESSAGES = Filter((Term("kind", ("message",)),))
_ESCAPED = re.compile(r"\\u([0-9a-fA-F]{4})")
_TELLING = 4


def letters_about(letters: Letters, words: Sequence[str]) -> Iterator[DeadLetterRecord]:
    """Those with one of the words in their body or labels, whole."""
    if not words:
        return
    pattern, after = _pattern(words), 0
    while page := letters.page(_MESSAGES, after=after, limit=AT_ONCE):
        after = page[-1].id
        yield from (letter for letter in letters.get([one.id for one in page]) if pattern.search(_text(letter)))


def _pattern(words: Sequence[str]) -> re.Pattern[str]:
    """A short word may mean anything, so it counts only where a customer is named."""
    forms = []
    for word in words:
        plain = re.escape(word)
        if len(word) < _TELLING:
            plain = rf'(?<=customer_id":"){plain}|(?<=customer_id": "){plain}'
        forms.append(rf"(?<![\w.+-])(?:{plain})(?![\w+-])")
    return re.compile("|".join(forms), re.IGNORECASE)


def _text(letter: DeadLetterRecord) -> str:
    """What a person would read in it, whatever wrote the JSON."""
    labels = " ".join(str(value) for value in letter.headers.values())
    text = f"{letter.message_id} {labels} {(letter.body or b'').decode('utf-8', 'replace')}"
    return _ESCAPED.sub(lambda match: chr(int(match[1], 16)), text)
