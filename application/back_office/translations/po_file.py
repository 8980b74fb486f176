"""Read one gettext PO file, and check it against the English texts.

An entry's `msgctxt` is the key of the text, and its `msgid` is the English wording. Only the key identifies a text, so
a shop's translation stays in use when a release rewords the English.

An entry that is empty, invalid or marked `fuzzy` counts as missing.
"""

import gettext
import io
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from string import Formatter

from babel import Locale
from babel.messages.catalog import Catalog, Message
from babel.messages.pofile import PoFileError, read_po

from orderwright.application.support.files.file_problem import FileProblem

_STRING = r'"([^"\\]|\\.)*"'
_LINE = re.compile(rf"(#.*|((msgctxt|msgid|msgid_plural|msgstr|msgstr\[[0-9]\]) +)?{_STRING})?")
_TOO_MANY_FORMS = re.compile(r"nplurals\s*=[\s+\\\"]*[0_]*[1-9](?:_?[0-9]){2}", re.IGNORECASE)  # 100 or more
_CHECKED_COUNTS = range(200)


@dataclass(frozen=True, slots=True)
class Translation:
    """One text. `select` returns the index of the plural form for a count."""

    forms: tuple[str, ...]
    select: Callable[[int], int] = lambda _count: 0

    def form(self, count: int) -> str:
        """Return the form for a count. If the catalog omits a form that only large counts need, return the last that it has."""
        return self.forms[self.select(count)] or next(filter(None, reversed(self.forms)), "")

    def placeholders(self) -> set[str]:
        """Return the placeholders as they are written, such as `{order}`. Raises `ValueError` for a stray brace."""
        return {
            "{" + name + (f"!{conversion}" if conversion else "") + (f":{spec}" if spec else "") + "}"
            for form in self.forms
            for _, name, spec, conversion in Formatter().parse(form)
            if name is not None
        }


Texts = Mapping[str, Translation]
"""Texts by key."""


def read_english(source: str) -> Texts:
    """Read the built-in template, whose `msgid` values are the English texts."""
    return {
        str(message.context): _translation(message.id, lambda count: int(count != 1))
        for message in read_po(io.StringIO(source))
        if message.id
    }


def read_translations(source: str, *, file: str, locale: Locale, english: Texts) -> tuple[Texts, list[FileProblem]]:
    """Return the usable texts and the problems. After a syntax error, no text is usable."""
    lines = re.split(r"\r\n?|\n", source)
    catalog = _parse(lines, file, locale)
    if isinstance(catalog, FileProblem):
        return {}, [catalog]
    header_line = _line_of(lines, "Plural-Forms:")
    select = _plural_rule(catalog, has_header=bool(header_line))
    if select is None:
        return {}, [FileProblem(file=file, line=header_line, message="Plural-Forms is invalid")]
    texts = {}
    problems = []
    for message in catalog:
        translation = _translation(message.string or "", select)
        if not message.id or message.fuzzy or not any(translation.forms):
            continue
        if mistake := next(_mistakes(message, translation, english), ""):
            problems.append(FileProblem(file=file, line=_line_of(lines, "msgstr", message.lineno), message=mistake))
        else:
            texts[str(message.context)] = translation
    return texts, problems


def _parse(lines: list[str], file: str, locale: Locale) -> Catalog | FileProblem:
    # Babel does not check the quotes: it would drop the last letter of a text that lacks the closing one.
    for number, line in enumerate(lines, 1):
        if not _LINE.fullmatch(line.strip()):
            message = 'syntax error: expected a keyword and a text in double quotes, such as msgstr "Say \\"hello\\""'
            return FileProblem(file=file, line=number, message=message)
    # Babel allocates a list of this length for each entry with plural forms. A header can span several strings.
    if _TOO_MANY_FORMS.search(re.sub(r'"\s*\n\s*"', "", "\n".join(lines))):
        return FileProblem(file=file, line=_line_of(lines, "Plural-Forms:"), message="Plural-Forms is invalid")
    stream = io.StringIO("\n".join(lines))
    try:
        return read_po(stream, locale=locale, ignore_obsolete=True, abort_invalid=True)
    except PoFileError as error:
        return FileProblem(
            file=file, line=error.lineno + 1, message=f"syntax error: {str(error).rpartition(' on ')[0]}"
        )
    except (ValueError, LookupError, AttributeError):  # Babel raises these for an invalid header or keyword order
        last_read = stream.getvalue()[: stream.tell()].rstrip().count("\n") + 1
        return FileProblem(file=file, line=last_read, message="syntax error in or before this line")


def _plural_rule(catalog: Catalog, *, has_header: bool) -> Callable[[int], int] | None:
    """Compile the header's rule, or else the language's. Return None if it selects a form that does not exist."""
    try:
        select = gettext.c2py(catalog.plural_expr)
        used = sorted({select(count) for count in _CHECKED_COUNTS})
    except (ValueError, ArithmeticError, SyntaxError):
        return None
    if used[0] < 0 or used[-1] >= catalog.num_plurals:
        return None
    if has_header:
        return select
    # Babel gives Italian and Spanish a form for millions, between the two that a translator would write.
    positions = {index: position for position, index in enumerate(used)}
    return lambda count: positions.get(select(count), len(used) - 1)


def _translation(text: str | tuple[str, ...] | list[str], select: Callable[[int], int]) -> Translation:
    return Translation((text,)) if isinstance(text, str) else Translation(tuple(text), select)


def _mistakes(message: Message, translation: Translation, english: Texts) -> Iterator[str]:
    key = message.context or ""
    if key not in english:
        yield f"unknown text {key!r}" if key else "the entry has no msgctxt; copy it from messages.pot"
        return
    allowed = english[key].placeholders()
    if len(english[key].forms) > 1:
        allowed.add("{count}")
    elif message.pluralizable:
        yield f"{key} has no plural forms"
    needed = {translation.select(count) for count in _CHECKED_COUNTS}
    if not all(translation.forms[index] for index in needed):
        yield f"{key} needs {len(needed)} plural forms in this language"
    try:
        for placeholder in sorted(translation.placeholders() - allowed):
            yield f"unknown placeholder {placeholder} in {key}; available: {', '.join(sorted(allowed)) or 'none'}"
    except ValueError:
        yield f"{key} has an unmatched brace; write {{{{ or }}}} to show one"


def _line_of(lines: list[str], text: str, start: int | None = None) -> int:
    """Return the number of the first line from `start` on that contains the text, or 0."""
    first = start or 1
    return next((number for number in range(first, len(lines) + 1) if text in lines[number - 1]), 0)
