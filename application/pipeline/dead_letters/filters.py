"""Parse the filter expressions with which operators select dead letters (failed jobs and rejected messages).

    step=capture,void reason~timeout since=2h order=A-1 state=open group=1f2e3d4c

Terms are separated by spaces and must all match. A comma separates alternative values within a term. `=` matches an
exact value. `~` matches a substring and ignores case. `!=` and `!~` negate the match. `since` and `until` take an age
(`90s`, `30m`, `2h`, `7d`) or a time (`2026-11-23T12:00`, in the shop's time zone by default).

Quote a value that contains spaces: reason~"not found". In an order ID, a space can be written as %20 and a comma as
%2C. `state=any` selects all states. If the filter has no `state` term, the default state depends on the command.
"""

import re
import shlex
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, tzinfo
from difflib import get_close_matches
from unicodedata import normalize

from orderwright.application.pipeline.ports.dead_letters import DeadLetterState, Filter, FilterTerm
from orderwright.application.support.time_input import parse_time
from orderwright.domain import id_encoding
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.jobs import Step

ANY = "any"
_TERM = re.compile(r"([a-z_]+)(!=|!~|=|~)(.*)", re.DOTALL)
_TIME_FIELDS = ("since", "until")
_SUBSTRING_FIELDS = ("reason", "order", "queue", "cause")
MAX_LENGTH = 2_000

Fields = Mapping[str, Callable[[str], object]]
"""The function that parses a value, by field name."""


class BadFilter(CommandRefused):
    """An invalid filter term, named by `field`."""


def parse_filter(
    text: str, *, now: datetime, state: DeadLetterState | None = DeadLetterState.OPEN, zone: tzinfo = UTC
) -> Filter:
    """Parse a filter. `state` applies unless `text` selects by state or ID. Raises `BadFilter`."""
    terms = parse_terms(text, _PARSERS, now=now, zone=zone)
    has_state = any(term.field == "state" for term in terms)
    terms = [term for term in terms if not (term.field == "state" and ANY in term.values)]
    if not has_state and state is not None and not any(term.field == "id" for term in terms):
        terms.append(FilterTerm("state", (state.value,)))
    return Filter(tuple(terms))


def parse_terms(text: str, fields: Fields, *, now: datetime, zone: tzinfo) -> list[FilterTerm]:
    """Parse a filter that has these fields. Raises `BadFilter`."""
    return [_term(word, fields, now, zone) for word in _split_terms(text)]


def _split_terms(text: str) -> list[str]:
    """Split a filter into terms. After `~`, unquoted words extend the value unless they look like another term."""
    if len(text) > MAX_LENGTH:
        raise BadFilter(f"is longer than {MAX_LENGTH} characters", field="filter")
    try:
        split = shlex.split(text)
    except ValueError:
        raise BadFilter("a quotation mark is not closed", field="filter") from None
    words: list[str] = []
    for word in split:
        previous = _TERM.fullmatch(words[-1]) if words and not _TERM.fullmatch(word) else None
        if previous is not None and previous[2].endswith("~"):
            words[-1] += f" {word}"
        else:
            words.append(word)
    return words


def _term(word: str, fields: Fields, now: datetime, zone: tzinfo) -> FilterTerm:
    match = _TERM.fullmatch(word)
    if match is None:
        raise BadFilter(f"{word[:40]!a} is not a valid term; write field=value, as in step=capture", field="filter")
    name, operator, text = match.groups()
    try:
        return _condition(name, operator, text, fields, now, zone)
    except CommandRefused as error:
        raise BadFilter(error.reason, field=name[:40]) from None


def _condition(name: str, operator: str, text: str, fields: Fields, now: datetime, zone: tzinfo) -> FilterTerm:
    parse = fields.get(name)
    if parse is None:
        matches = get_close_matches(name, fields, n=1)
        hint = f"; did you mean {matches[0]}?" if matches else f"; valid fields are {', '.join(fields)}"
        raise CommandRefused(f"unknown field{hint}")
    if not text:
        raise CommandRefused(f"has no value; write {name}=VALUE")
    if name in _TIME_FIELDS:
        if operator != "=":
            raise CommandRefused(f"supports only the = operator, as in {name}=2h")
        return FilterTerm(name, (parse_time(text, zone, now=now),))
    is_substring = operator.endswith("~")
    if is_substring and name not in _SUBSTRING_FIELDS:
        searchable = ", ".join(field for field in _SUBSTRING_FIELDS if field in fields)
        raise CommandRefused(f"supports only = and !=; substring matching with ~ works on {searchable}")
    if is_substring:
        parse = _order_substring if name == "order" else str
    values = tuple(parse(part) for part in text.split(",") if part)
    return FilterTerm(name, values or (text,), negated=operator.startswith("!"), within=is_substring)


def one_of(*choices: str) -> Callable[[str], str]:
    def parse(text: str) -> str:
        if text not in choices:
            matches = get_close_matches(text, choices, n=1)
            hint = f"; did you mean {matches[0]}?" if matches else f"; use {', '.join(choices)}"
            raise CommandRefused(f"{text[:40]!a} is not a valid value{hint}")
        return text

    return parse


def _number(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,15}", text):
        raise CommandRefused(f"{text[:40]!a} is not a number of up to 15 digits")
    return int(text)


def _group(text: str) -> str:
    if not re.fullmatch(r"[0-9a-f]{8}|[0-9a-f]{12}", text):
        raise CommandRefused(f"{text[:40]!a} is not a group ID: use the hexadecimal digits from `dlq groups`")
    return text


def _text(text: str) -> str:
    if not text.isprintable():
        raise CommandRefused("has characters that cannot be printed")
    return text


def _order(text: str) -> str:
    """Encode an order ID. An already encoded ID is accepted too, because it has no spaces or commas."""
    is_encoded = "%" in text and id_encoding.encode_id(id_encoding.decode_id(text)) == text
    return text if is_encoded else id_encoding.encode_id(normalize("NFC", _text(text)))


def _order_substring(text: str) -> str:
    return id_encoding.encode_fragment(normalize("NFC", text))


_PARSERS: Fields = {
    "step": one_of(*(step.value for step in Step)),
    "order": _order,
    "state": one_of(*(state.value for state in DeadLetterState), ANY),
    "group": _group,
    "reason": _text,
    "cause": _text,
    "kind": one_of("run", "message"),
    "queue": _text,
    "id": _number,
    "since": _text,
    "until": _text,
}
SHARED_FIELDS: Fields = {name: _PARSERS[name] for name in ("order", *_TIME_FIELDS)}
"""The fields that the filters for custom steps have too."""
