"""Load the email template files into memory. The shop's own templates override the built-in ones.

Example paths in a template directory, where `de` is a language code:

    de/refunded.txt     A plain-text email: a `Subject: ...` line, a blank line, then the body.
    de/refunded.html    The HTML version of the same email.
    _layout.html        A shared template that other templates include or extend.

The name of a shared template starts with `_`. The file can be at the top level or in a language directory.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib.resources import files
from importlib.resources.abc import Traversable
from pathlib import Path

from orderwright.application.files.text_files import UnreadableTextError, decode_text
from orderwright.application.queries.locale_formatting import locale
from orderwright.infrastructure.gateways.mail.template_context import EMAIL_SAMPLES

_EXTENSIONS = (".txt", ".html")


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateProblem:
    """An error in a template file or directory. Line 0 refers to the whole file."""

    file: str
    line: int = 0
    message: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.message}" if self.line else f"{self.file}: {self.message}"


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateFile:
    """The source of a template. `path` is shown in error messages."""

    path: str
    text: str
    is_custom: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateFiles:
    """Loaded templates by name (such as `de/refunded.txt`, with a lowercase language), and any loading errors."""

    files: Mapping[str, TemplateFile]
    problems: tuple[TemplateProblem, ...] = ()


def template_files(custom_directory: Path | None) -> TemplateFiles:
    builtin = dict(_read_directory(files(__package__) / "templates", is_custom=False))
    if custom_directory is None:
        return TemplateFiles(files=_valid_files(builtin))
    if not custom_directory.is_dir():
        problem = TemplateProblem(file=str(custom_directory), message="directory not found")
        return TemplateFiles(files=_valid_files(builtin), problems=(problem,))
    custom = dict(_read_directory(custom_directory, is_custom=True))
    problems = tuple(file for file in custom.values() if isinstance(file, TemplateProblem))
    return TemplateFiles(files=_valid_files({**builtin, **custom}), problems=problems)


def _valid_files(entries: Mapping[str, TemplateFile | TemplateProblem]) -> dict[str, TemplateFile]:
    return {name: file for name, file in entries.items() if isinstance(file, TemplateFile)}


def _read_directory(directory: Traversable, *, is_custom: bool) -> Iterator[tuple[str, TemplateFile | TemplateProblem]]:
    for entry in _visible_entries(directory):
        if not entry.is_dir():
            if entry.name.endswith(_EXTENSIONS):
                yield entry.name, _read_file(entry, is_custom=is_custom)
        elif locale(entry.name) is None:
            message = "the directory name must be a language tag such as de or pt-BR"
            yield entry.name, TemplateProblem(file=str(entry), message=message)
        else:
            for file in _visible_entries(entry):
                name = f"{entry.name.lower().replace('_', '-')}/{file.name}"
                yield name, _read_template(file, is_custom=is_custom)


def _visible_entries(directory: Traversable) -> list[Traversable]:
    """List a directory, skipping hidden, system and editor backup files."""
    return [
        entry
        for entry in directory.iterdir()
        if not entry.name.startswith((".", "__")) and not entry.name.endswith("~")
    ]


def _read_template(file: Traversable, *, is_custom: bool) -> TemplateFile | TemplateProblem:
    stem, dot, extension = file.name.rpartition(".")
    if dot + extension in _EXTENSIONS and (stem in EMAIL_SAMPLES or stem.startswith("_")):
        return _read_file(file, is_custom=is_custom)
    message = f"unknown template: use {', '.join(EMAIL_SAMPLES)} with .txt or .html, or prefix a partial with _"
    return TemplateProblem(file=str(file), message=message)


def _read_file(file: Traversable, *, is_custom: bool) -> TemplateFile | TemplateProblem:
    try:
        return TemplateFile(path=str(file), text=decode_text(file.read_bytes()), is_custom=is_custom)
    except (OSError, UnreadableTextError) as error:
        return TemplateProblem(file=str(file), message=str(error))
