"""Writes letters from templates and facts. It sends nothing, so whoever wants to show or print a letter can use it too.

A letter is written in the customer's language, else in the shop's, else in English: in the first that has its text. The HTML comes from
the same language, and not from us if the text is the shop's own, for they would say different things.
"""

import re
import traceback
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NoReturn

from babel import Locale
from jinja2 import StrictUndefined, TemplateRuntimeError, TemplateSyntaxError, pass_context
from jinja2.loaders import FunctionLoader
from jinja2.runtime import Context
from jinja2.sandbox import ImmutableSandboxedEnvironment

from orderwright.domain.errors import Misconfigured, Poison
from orderwright.infrastructure.gateways.mail.formatting import day, locale, wider
from orderwright.infrastructure.gateways.mail.template_context import LETTERS, ON_DEMAND, Facts, one_line, told
from orderwright.infrastructure.gateways.mail.template_files import TemplateFiles, TemplateProblem
from orderwright.infrastructure.gateways.mail.tracking_links import TrackingLinks

ENGLISH = "en"
LONGEST_SUBJECT = 200

_HOW = "_locale"
_BLANK_LINES = re.compile(r"\n{3,}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderedEmail:
    """Ready to be sent, shown or printed. `language` is that of its template."""

    subject: str
    text: str
    html: str | None
    language: str


class UnwritableError(Poison):
    """A template cannot be filled in; the flaw says where."""

    def __init__(self, flaw: TemplateProblem) -> None:
        self.flaw = flaw
        super().__init__(str(flaw))


class EmailRenderer:
    """Safe for use by many threads. `shop` is the name under which the shop writes."""

    def __init__(
        self, templates: TemplateFiles, *, shop: str, language: str = ENGLISH, links: TrackingLinks | None = None
    ) -> None:
        self.files = templates.files
        self.environment = _environment(templates)
        self._shop = shop
        self._language = self._checked(language)
        self._links = links or TrackingLinks()

    def write(self, name: str, facts: Facts, *, order: str, to: str) -> RenderedEmail:
        """`order` and `to` are the shop's own number and the customer's name. Raises `UnwritableError`."""
        wanted = one_line(facts.get("language", "")) or self._language
        language = self._language_of(name, wanted)
        how = _locale(wanted, language)
        values = {
            **told(facts, how, self._links),
            "order": one_line(order),
            "name": one_line(to),
            "shop": self._shop,
            "language": language,
            "direction": "rtl" if how.character_order == "right-to-left" else "ltr",
            _HOW: how,
        }
        text, html = f"{language}/{name}.txt", f"{language}/{name}.html"
        subject, body = self._with_subject(text, self._fill_in(text, values))
        has_html = html in self.files and self.files[html].is_own >= self.files[text].is_own
        return RenderedEmail(
            subject=subject, text=body, html=self._fill_in(html, values) if has_html else None, language=language
        )

    def _checked(self, language: str) -> str:
        """Whoever writes in a language of his own wants to know that a letter is missing, not to see it in English."""
        needed = [name for name in LETTERS if name not in ON_DEMAND]
        missing = [name for name in needed if not any(f"{tag}/{name}.txt" in self.files for tag in wider(language))]
        if missing:
            raise Misconfigured(f"in the language {language!r} there is no text for {', '.join(missing)}")
        return language

    def _language_of(self, name: str, wanted: str) -> str:
        for language in (*wider(wanted), *wider(self._language), ENGLISH):
            if f"{language}/{name}.txt" in self.files:
                return language
        raise UnwritableError(TemplateProblem(file=f"{name}.txt", what="there is no template for this letter"))

    def _fill_in(self, template: str, values: Mapping[str, object]) -> str:
        try:
            return self.environment.get_template(template).render(values)
        except TemplateSyntaxError as error:
            flaw = TemplateProblem(
                file=error.filename or template, line=error.lineno, what=error.message or "it makes no sense"
            )
            raise UnwritableError(flaw) from None
        except Exception as error:  # noqa: BLE001 - a template may do anything
            self._blame(template, error)

    def _blame(self, template: str, error: Exception) -> NoReturn:
        """On the innermost line of a template."""
        places = {file.place for file in self.files.values()}
        lines = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename in places]
        place, line = (lines[-1].filename, lines[-1].lineno or 0) if lines else (self.files[template].place, 0)
        raise UnwritableError(TemplateProblem(file=place, line=line, what=str(error) or type(error).__name__)) from None

    def _with_subject(self, template: str, text: str) -> tuple[str, str]:
        """A subject is one line, whatever is in it."""
        head, _, body = text.lstrip().partition("\n")
        subject = " ".join(head.removeprefix("Subject:").split())
        if not head.startswith("Subject:") or not subject:
            flaw = TemplateProblem(
                file=self.files[template].place, line=1, what="a letter begins with a line `Subject: ...`"
            )
            raise UnwritableError(flaw)
        return subject[:LONGEST_SUBJECT], _BLANK_LINES.sub("\n\n", body.strip()) + "\n"


class _Environment(ImmutableSandboxedEnvironment):
    """What customers wrote is escaped in each template but a `.txt`, so HTML must not take in one of those."""

    def join_path(self, template: str, parent: str) -> str:
        if template.endswith(".txt") and not parent.endswith(".txt"):
            raise TemplateRuntimeError(f"{template} is plain text, which HTML cannot include: name the piece .html")
        return template


def _locale(wanted: str, language: str) -> Locale:
    """An Austrian who reads the German letter finds amounts as he writes them."""
    return (locale(wanted) if language in wider(wanted) else None) or locale(language) or Locale(ENGLISH)


def _environment(templates: TemplateFiles) -> _Environment:
    def load(name: str) -> tuple[str, str, None] | None:
        file = templates.files.get(name)
        return None if file is None else (file.text, file.place, None)

    environment = _Environment(
        loader=FunctionLoader(load),
        autoescape=lambda name: name is None or not name.endswith(".txt"),
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["date"] = _date
    return environment


@pass_context
def _date(context: Context, moment: str) -> str:
    return day(moment, context[_HOW])
