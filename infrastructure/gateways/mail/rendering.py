"""Render the plain-text and HTML versions of an email from Jinja templates, for sending or for previews.

The renderer tries the customer's language, then the shop's language, then English. It uses the first language that has
a plain-text template for the email.

An email that the shop has not customized comes from `branded/`, which has the wording of each language and one layout
for each part. Every other email comes from `templates/` and the shop's files. Shops extend and include the files in
`templates/`, so their output must not change.

If the shop overrides the plain-text template but not the HTML template, the email has no HTML version. The built-in
HTML would not match the shop's wording.
"""

import re
import traceback
from collections.abc import Mapping
from dataclasses import dataclass

from babel import Locale
from jinja2 import StrictUndefined, TemplateRuntimeError, TemplateSyntaxError, pass_context
from jinja2.loaders import FunctionLoader, PackageLoader
from jinja2.runtime import Context
from jinja2.sandbox import ImmutableSandboxedEnvironment

from orderwright.application.queries.locale_formatting import amount, format_long_date, language_fallbacks, locale
from orderwright.application.settings.branding import Asset, text_color
from orderwright.domain.errors import Misconfigured, Poison
from orderwright.domain.order.prices import EmailDetails
from orderwright.infrastructure.gateways.mail import template_context
from orderwright.infrastructure.gateways.mail.template_files import TemplateFiles, TemplateProblem
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks

ENGLISH = "en"
MAX_SUBJECT_LENGTH = 200
LOGO_CONTENT_ID = "logo@orderwright.invalid"

_LOCALE_KEY = "_locale"
_MAX_ITEMS = 100  # Gmail truncates an email at about 100 kB
_NO_DETAILS = EmailDetails()
_BLANK_LINES = re.compile(r"\n{3,}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Brand:
    """The name, color and logo in the emails that the shop has not customized."""

    name: str
    color: str = "#1f4e79"
    logo: Asset | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderedEmail:
    """A rendered email. `language` is the language of the template that was used. The HTML refers to `logo`."""

    subject: str
    text: str
    html: str | None
    language: str
    logo: Asset | None = None


class RenderError(Poison):
    """Raised when a template cannot be rendered. `problem` gives the file and line."""

    def __init__(self, problem: TemplateProblem) -> None:
        self.problem = problem
        super().__init__(str(problem))


class EmailRenderer:
    """Thread-safe email renderer. `shop` is the shop name that custom templates show."""

    def __init__(
        self,
        templates: TemplateFiles,
        *,
        shop: str,
        language: str = ENGLISH,
        links: TrackingLinks | None = None,
        brand: Brand | None = None,
    ) -> None:
        self.files = templates.files
        self.environment = _environment(templates)
        self._branded = self.environment.overlay(
            loader=PackageLoader(__package__, "branded"), autoescape=lambda name: name == "email.html"
        )
        self._brand = brand or Brand(name=shop)
        self._shop = shop
        self._language = self._validate_language(language)
        self._links = links or TrackingLinks()

    def render(
        self, name: str, facts: template_context.Variables, *, order: str, to: str, details: EmailDetails = _NO_DETAILS
    ) -> RenderedEmail:
        """Render the template `name` for a decoded order ID and a customer name (`to`), or raise `RenderError`."""
        preferred = self._preferred_language(facts)
        language = self._select_language(name, preferred)
        locale_ = _select_locale(preferred, language)
        values = {
            "status_url": "",
            **template_context.DEFAULTS.get(name, {}),
            **template_context.build_context(facts, locale_, self._links),
            **template_context.item_variables(details, locale_),
            "order": template_context.one_line(order),
            "name": template_context.one_line(to),
            "shop": self._shop,
            "language": language,
            "direction": "rtl" if locale_.character_order == "right-to-left" else "ltr",
            _LOCALE_KEY: locale_,
        }
        if not self.is_customized(name, facts):
            return self._render_branded(name, values, details, language, locale_)
        text = f"{language}/{name}.txt"
        html = f"{language}/{name}.html"
        subject, body = self._split_subject(text, self._render_template(text, values))
        has_html = html in self.files and self.files[html].is_custom >= self.files[text].is_custom
        return RenderedEmail(
            subject=subject,
            text=body,
            html=self._render_template(html, values) if has_html else None,
            language=language,
        )

    def is_customized(self, name: str, facts: template_context.Variables) -> bool:
        """Return whether the shop overrides this email, or a built-in partial in the language of this email."""
        language = self._select_language(name, self._preferred_language(facts))
        own = (f"{name}.txt", f"{name}.html", "_lines.txt", "_lines.html", "_link.txt", "_link.html", "_reason.html")
        paths = ["_layout.html", *(f"{language}/{file}" for file in own)]
        return any(self.files[path].is_custom for path in paths if path in self.files)

    def _render_branded(
        self, name: str, values: Mapping[str, object], details: EmailDetails, language: str, locale_: Locale
    ) -> RenderedEmail:
        brand = self._brand
        fee = details.return_fee
        outside = details.outside_refund
        values = {
            **values,
            "email": name,
            "max_items": _MAX_ITEMS,
            "shop": brand.name,
            "color": brand.color,
            "text_color": text_color(brand.color),
            "logo_id": LOGO_CONTENT_ID if brand.logo else "",
            "totals": details.totals if details.currency else None,
            "money": lambda minor_units: amount(minor_units, details.currency, locale_),
            "one_line": template_context.one_line,
            "return_fee": amount(fee.amount, fee.currency, locale_) if fee else "",
            "outside_refund": amount(outside.amount, outside.currency, locale_) if outside else "",
            "has_prices": bool(details.currency),  # a free replacement has none
            "refunds_difference": details.refunds_difference,
            "includes_approval": details.approval == "is_unsent",
        }
        text = self._branded.get_template("email.txt").render(values)
        subject, body = self._split_subject(f"{language}/{name}.txt", text)
        html = self._branded.get_template("email.html").render(values)
        return RenderedEmail(subject=subject, text=body, html=html, language=language, logo=brand.logo)

    def _preferred_language(self, facts: template_context.Variables) -> str:
        return template_context.one_line(facts.get("language", "")) or self._language

    def _validate_language(self, language: str) -> str:
        """Require all mandatory templates in the shop's language, instead of silently falling back to English."""
        required = [name for name in template_context.EMAIL_SAMPLES if name not in template_context.OPTIONAL_EMAILS]
        missing = [
            name
            for name in required
            if not any(f"{tag}/{name}.txt" in self.files for tag in language_fallbacks(language))
        ]
        if missing:
            raise Misconfigured(f"missing .txt email templates for language {language!r}: {', '.join(missing)}")
        return language

    def _select_language(self, name: str, preferred: str) -> str:
        for language in (*language_fallbacks(preferred), *language_fallbacks(self._language), ENGLISH):
            if f"{language}/{name}.txt" in self.files:
                return language
        raise RenderError(TemplateProblem(file=f"{name}.txt", message="email template not found"))

    def _render_template(self, template: str, values: Mapping[str, object]) -> str:
        try:
            return self.environment.get_template(template).render(values)
        except TemplateSyntaxError as error:
            problem = TemplateProblem(
                file=error.filename or template, line=error.lineno, message=error.message or "invalid template syntax"
            )
            raise RenderError(problem) from None
        except Exception as error:  # noqa: BLE001 - a template can raise any exception
            # Report the innermost template line in the traceback.
            paths = {file.path for file in self.files.values()}
            frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename in paths]
            path, line = (frames[-1].filename, frames[-1].lineno or 0) if frames else (self.files[template].path, 0)
            message = str(error) or type(error).__name__
            raise RenderError(TemplateProblem(file=path, line=line, message=message)) from None

    def _split_subject(self, template: str, text: str) -> tuple[str, str]:
        """Split rendered text into a single-line subject and a body."""
        head, _, body = text.lstrip().partition("\n")
        subject = " ".join(head.removeprefix("Subject:").split())
        if not head.startswith("Subject:") or not subject:
            problem = TemplateProblem(
                file=self.files[template].path, line=1, message="the template must start with a `Subject: ...` line"
            )
            raise RenderError(problem)
        return subject[:MAX_SUBJECT_LENGTH], _BLANK_LINES.sub("\n\n", body.strip()) + "\n"


class _Environment(ImmutableSandboxedEnvironment):
    """Sandbox that stops HTML templates from including `.txt` templates, which do not escape customer input."""

    def join_path(self, template: str, parent: str) -> str:
        if template.endswith(".txt") and not parent.endswith(".txt"):
            raise TemplateRuntimeError(f"HTML cannot include the plain text template {template}: rename it to .html")
        return template


def _select_locale(preferred: str, language: str) -> Locale:
    """Choose the formatting locale, keeping the customer's region: `de-AT` formats apply to the `de` template."""
    regional = locale(preferred) if language in language_fallbacks(preferred) else None
    return regional or locale(language) or Locale(ENGLISH)


def _environment(templates: TemplateFiles) -> _Environment:
    def load(name: str) -> tuple[str, str, None] | None:
        file = templates.files.get(name)
        return None if file is None else (file.text, file.path, None)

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
def _date(context: Context, timestamp: str) -> str:
    return format_long_date(timestamp, context[_LOCALE_KEY])
