"""The templates of letters: ours, and before them those of the shop's own folder, all read once.

de/refunded.txt     a letter in a language: its first line is `Subject: ...`, then comes an empty one, then the text
de/refunded.html    the same for people who see HTML
_layout.html        what begins with `_` is a piece that others include or extend, here or in the folder of a language
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib.resources import files
from importlib.resources.abc import Traversable
from pathlib import Path

from orderwright.application.support.text_files import UnreadableTextError, decoded
from orderwright.infrastructure.gateways.mail.formatting import locale
from orderwright.infrastructure.gateways.mail.template_context import LETTERS

_KINDS = (".txt", ".html")


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateProblem:
    """Something in a folder of templates that would spoil a letter; line 0 is the file as a whole."""

    file: str
    line: int = 0
    what: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.what}" if self.line else f"{self.file}: {self.what}"


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateFile:
    """`place` is where people find it."""

    place: str
    text: str
    is_own: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateFiles:
    """By their names, such as `de/refunded.txt`, with languages in small letters; and what could not be read."""

    files: Mapping[str, TemplateFile]
    flaws: tuple[TemplateProblem, ...] = ()


def template_files(own: Path | None) -> TemplateFiles:
    found = dict(_read(files(__package__) / "templates", is_own=False))
    if own is None:
        return TemplateFiles(files=_texts(found))
    if not own.is_dir():
        return TemplateFiles(
            files=_texts(found), flaws=(TemplateProblem(file=str(own), what="there is no such folder"),)
        )
    theirs = dict(_read(own, is_own=True))
    flaws = tuple(file for file in theirs.values() if isinstance(file, TemplateProblem))
    return TemplateFiles(files=_texts({**found, **theirs}), flaws=flaws)


def _texts(found: Mapping[str, TemplateFile | TemplateProblem]) -> dict[str, TemplateFile]:
    return {name: file for name, file in found.items() if isinstance(file, TemplateFile)}


def _read(folder: Traversable, *, is_own: bool) -> Iterator[tuple[str, TemplateFile | TemplateProblem]]:
    for entry in _visible(folder):
        if not entry.is_dir():
            if entry.name.endswith(_KINDS):
                yield entry.name, _file(entry, is_own=is_own)
        elif locale(entry.name) is None:
            yield (
                entry.name,
                TemplateProblem(file=str(entry), what="the name of this folder is no language, such as de or pt-BR"),
            )
        else:
            for file in _visible(entry):
                name = f"{entry.name.lower().replace('_', '-')}/{file.name}"
                yield name, _file(file, is_own=is_own) if _is_known(file.name) else _stray(file)


def _visible(folder: Traversable) -> list[Traversable]:
    """Without what editors and systems leave behind."""
    return [
        entry for entry in folder.iterdir() if not entry.name.startswith((".", "__")) and not entry.name.endswith("~")
    ]


def _is_known(name: str) -> bool:
    letter, dot, kind = name.rpartition(".")
    return dot + kind in _KINDS and (letter in LETTERS or letter.startswith("_"))


def _stray(file: Traversable) -> TemplateProblem:
    what = f"nothing uses this file: a letter is {', '.join(LETTERS)}, with .txt or .html; a piece begins with _"
    return TemplateProblem(file=str(file), what=what)


def _file(file: Traversable, *, is_own: bool) -> TemplateFile | TemplateProblem:
    try:
        return TemplateFile(place=str(file), text=decoded(file.read_bytes()), is_own=is_own)
    except (OSError, UnreadableTextError) as error:
        return TemplateProblem(file=str(file), what=str(error))
