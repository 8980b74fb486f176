"""Finds what is wrong with templates before a customer does: every letter is written with examples of its facts, in every language.

A branch that no example takes is read too: for facts, filters and tests that do not exist.
"""

from collections.abc import Iterator
from pathlib import Path

from babel import Locale
from jinja2 import Environment, TemplateSyntaxError, meta, nodes

from orderwright.infrastructure.gateways.mail.rendering import ENGLISH, EmailRenderer, UnwritableError
from orderwright.infrastructure.gateways.mail.template_context import LETTERS, Facts, told
from orderwright.infrastructure.gateways.mail.template_files import TemplateFile, TemplateProblem, template_files
from orderwright.infrastructure.gateways.mail.tracking_links import TrackingLinks

ALWAYS = frozenset({"order", "name", "shop", "language", "direction"})
"""Facts that every letter has."""


def check_templates(folder: Path | None) -> tuple[TemplateProblem, ...]:
    """What is wrong in a shop's own folder, file by file; nothing if all letters can be written."""
    templates = template_files(folder)
    return (*templates.flaws, *flaws(EmailRenderer(templates, shop="Shop")))


def flaws(letters: EmailRenderer) -> tuple[TemplateProblem, ...]:
    found = [flaw for name, file in letters.files.items() for flaw in _read(letters, name, file)]
    if not found:
        found = [flaw for name in letters.files if name.endswith(".txt") for flaw in _tried(letters, name)]
    return tuple(sorted(set(found), key=lambda flaw: (flaw.file, flaw.line, flaw.what)))


def _read(letters: EmailRenderer, name: str, file: TemplateFile) -> Iterator[TemplateProblem]:
    try:
        tree = letters.environment.parse(file.text, name, file.place)
    except TemplateSyntaxError as error:
        yield TemplateProblem(file=file.place, line=error.lineno, what=error.message or "it makes no sense")
        return
    strangers = [*_strangers(tree, letters.environment, file)]
    yield from strangers
    letter = _letter(name)
    if letter in LETTERS and not strangers:
        yield from _unknown_facts(tree, letter, file)
    if letter in LETTERS and name.endswith(".html") and name.removesuffix(".html") + ".txt" not in letters.files:
        yield TemplateProblem(
            file=file.place, what="nobody sees it: this language has no text of the letter, so add the .txt"
        )


def _strangers(tree: nodes.Template, environment: Environment, file: TemplateFile) -> Iterator[TemplateProblem]:
    for used in tree.find_all((nodes.Filter, nodes.Test)):
        kind, known = ("filter", environment.filters) if isinstance(used, nodes.Filter) else ("test", environment.tests)
        if used.name not in known:
            yield TemplateProblem(file=file.place, line=used.lineno, what=f"there is no {kind} {used.name!r}")


def _unknown_facts(tree: nodes.Template, letter: str, file: TemplateFile) -> Iterator[TemplateProblem]:
    facts = sorted(ALWAYS | told(LETTERS[letter][0], Locale(ENGLISH), TrackingLinks()).keys())
    unknown = meta.find_undeclared_variables(tree) - {*facts}
    for used in tree.find_all(nodes.Name):
        if used.name in unknown:
            what = f"the letter {letter} has no fact {used.name!r}, only {', '.join(facts)}"
            yield TemplateProblem(file=file.place, line=used.lineno, what=what)


def _tried(letters: EmailRenderer, name: str) -> Iterator[TemplateProblem]:
    language, letter = name.rpartition("/")[0], _letter(name)
    for example in LETTERS.get(letter, ()):
        facts: Facts = {**example, "language": language}
        try:
            letters.write(letter, facts, order="1001", to="Ada Lovelace")
        except UnwritableError as error:
            yield error.flaw


def _letter(name: str) -> str:
    return name.rpartition("/")[2].rpartition(".")[0]
