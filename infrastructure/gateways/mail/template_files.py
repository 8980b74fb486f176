"""Load the email template files into memory. The shop's own templates override the built-in ones.

The directory `branded` holds the current design, which serves all languages:

    branded/email.html      The HTML part of every email. `builtin/email.html` names the built-in file, to extend it.
    branded/email.txt       The plain-text part of every email.
    branded/refunded.jinja  The subject and paragraphs of one email.

The other files belong to the plain design of earlier releases, where `de` is a language code:

    de/refunded.txt     A plain-text email: a `Subject: ...` line, a blank line, then the body.
    de/refunded.html    The HTML version of the same email.
    _layout.html        A shared template that other templates include or extend.

The name of a shared template starts with `_`.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from importlib.resources import files
from importlib.resources.abc import Traversable
from pathlib import Path

from orderwright.application.files.file_problem import FileProblem
from orderwright.application.files.text_files import UnreadableTextError, decode_text
from orderwright.application.queries.locale_formatting import locale
from orderwright.infrastructure.gateways.mail.template_context import EMAIL_SAMPLES

_BRANDED = "branded"
_EXTENSIONS = (".txt", ".html")


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateFile:
    """The source of a template. `path` is shown in error messages."""

    path: str
    text: str
    is_custom: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateFiles:
    """Loaded templates by name, and any loading errors.

    `branded` has the current design. `files` has the plain one, with names such as `de/refunded.txt` in lowercase.
    """

    branded: Mapping[str, TemplateFile]
    files: Mapping[str, TemplateFile]
    problems: tuple[FileProblem, ...] = ()


def template_files(custom_directory: Path | None) -> TemplateFiles:
    plain = dict(_read_directory(files(__package__) / "templates", is_custom=False))
    builtin = {file.name: _read_file(file, is_custom=False) for file in _visible_entries(files(__package__) / _BRANDED)}
    branded = builtin | {f"builtin/{name}": file for name, file in builtin.items()}
    problems = []
    if custom_directory and custom_directory.is_dir():
        plain.update(_read_directory(custom_directory, is_custom=True))
        branded.update(_read_branded(custom_directory / _BRANDED, builtin))
    elif custom_directory:
        problems.append(FileProblem(file=str(custom_directory), message="directory not found"))
    problems += [file for file in (*branded.values(), *plain.values()) if isinstance(file, FileProblem)]
    return TemplateFiles(branded=_valid_files(branded), files=_valid_files(plain), problems=tuple(problems))


def _read_branded(directory: Path, builtin: Collection[str]) -> Iterator[tuple[str, TemplateFile | FileProblem]]:
    for file in _visible_entries(directory) if directory.is_dir() else []:
        if file.name in builtin or file.name.startswith("_"):
            yield file.name, _read_file(file, is_custom=True)
        else:
            message = f"unknown template: use {', '.join(sorted(builtin))}, or prefix a partial with _"
            yield file.name, FileProblem(file=str(file), message=message)


def _valid_files(entries: Mapping[str, TemplateFile | FileProblem]) -> dict[str, TemplateFile]:
    return {name: file for name, file in entries.items() if isinstance(file, TemplateFile)}


def _read_directory(directory: Traversable, *, is_custom: bool) -> Iterator[tuple[str, TemplateFile | FileProblem]]:
    for entry in _visible_entries(directory):
        if not entry.is_dir():
            if entry.name.endswith(_EXTENSIONS):
                yield entry.name, _read_file(entry, is_custom=is_custom)
        elif entry.name == _BRANDED:
            continue
        elif locale(entry.name) is None:
            message = "the directory name must be a language tag such as de or pt-BR"
            yield entry.name, FileProblem(file=str(entry), message=message)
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


def _read_template(file: Traversable, *, is_custom: bool) -> TemplateFile | FileProblem:
    stem, dot, extension = file.name.rpartition(".")
    if dot + extension in _EXTENSIONS and (stem in EMAIL_SAMPLES or stem.startswith("_")):
        return _read_file(file, is_custom=is_custom)
    message = f"unknown template: use {', '.join(EMAIL_SAMPLES)} with .txt or .html, or prefix a partial with _"
    return FileProblem(file=str(file), message=message)


def _read_file(file: Traversable, *, is_custom: bool) -> TemplateFile | FileProblem:
    try:
        return TemplateFile(path=str(file), text=decode_text(file.read_bytes()), is_custom=is_custom)
    except (OSError, UnreadableTextError) as error:
        return FileProblem(file=str(file), message=str(error))
