"""Look up the texts of the emails, the customer's page and the packing slip.

A text comes from the order's language, or else the shop's language, or else English. Within a language, the shop's
catalog comes before the built-in one. The shop's only catalog of a language usually serves all its regions. A broken
catalog never stops an email or a slip: its texts fall back, and `doctor` reports it.
"""

from collections import ChainMap, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from importlib.resources import files
from pathlib import Path

from babel import Locale
from babel.core import get_global, parse_locale

from orderwright.application.back_office.translations.po_file import Texts, Translation, read_english, read_translations
from orderwright.application.pipeline.queries.locale_formatting import language_fallbacks, locale
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.files.file_problem import FileProblem
from orderwright.application.support.files.text_files import UnreadableTextError, read_text

log = get_logger()

ENGLISH = "en"
_SYNONYMS = {"nb": "no", "no": "nb"}
"""Shops use both tags for Norwegian Bokmål."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Translator:
    """The texts for one reader. Templates call it as `t`. It returns plain text, which HTML templates escape."""

    language: str
    locale: Locale
    texts: Mapping[str, Translation]

    def __call__(self, key: str, /, **values: object) -> str:
        count = values.get("count")
        return self.texts[key].form(count if isinstance(count, int) else 1).format(**values)

    def variables(self) -> dict[str, object]:
        """Return the template variables `t`, `language` and `direction`."""
        direction = "rtl" if self.locale.character_order == "right-to-left" else "ltr"
        return {"t": self, "language": self.language, "direction": direction}


@cache
def builtin_texts() -> Mapping[str, Texts]:
    """Return the built-in texts by language."""
    directory = files(__package__)
    english = read_english((directory / "messages.pot").read_text(encoding="utf-8"))
    languages = {ENGLISH: english}
    for file in directory.iterdir():
        if file.name.endswith(".po"):
            tag = file.name.removesuffix(".po")
            source = file.read_text(encoding="utf-8")
            languages[tag], _ = read_translations(source, file=file.name, locale=Locale(tag), english=english)
    return languages


@dataclass(frozen=True, slots=True, kw_only=True)
class Catalogs:
    """The built-in and the shop's `own` texts, by lowercase language tag. `language` is the shop's language."""

    language: str = ENGLISH
    builtin: Mapping[str, Texts] = field(default_factory=builtin_texts)
    own: Mapping[str, Texts] = field(default_factory=dict)

    def has_language(self, tag: str) -> bool:
        return any(candidate in self.own or candidate in self.builtin for candidate in language_fallbacks(tag))

    def missing_keys(self, tag: str) -> list[str]:
        """Return the keys of the texts that a reader of this language gets in another one."""
        found = [source.get(each, {}) for each in language_fallbacks(tag) for source in (self.own, self.builtin)]
        return [key for key in self.builtin[ENGLISH] if not any(key in texts for texts in found)]

    def is_builtin(self, key: str, preferred: str) -> bool:
        """Return whether a reader of this language gets a built-in text for the key, instead of the shop's own."""
        text = self.translator(preferred).texts[key]
        return any(text is texts.get(key) for texts in self.builtin.values())

    def translator(self, preferred: str) -> Translator:
        tags = [*language_fallbacks(preferred), *language_fallbacks(self.language), ENGLISH]
        sources = (self.own, self.builtin)
        found = [(tag, source[tag]) for tag in tags for source in sources if source.get(tag)]
        language = found[0][0]
        texts = ChainMap(*(dict(texts) for _, texts in found))
        return Translator(language=language, locale=_formatting_locale(preferred, language), texts=texts)


def _formatting_locale(preferred: str, language: str) -> Locale:
    """Choose the locale for amounts and dates, keeping the reader's region: `de-AT` formats apply to `de` texts."""
    regional = locale(preferred) if language in language_fallbacks(preferred) else None
    return regional or locale(language) or Locale(ENGLISH)


def load_catalogs(settings: Settings) -> Catalogs:
    """Load the catalogs, and log the problems of the shop's files."""
    own, problems = read_directory(settings.customer_translations)
    for problem in problems:
        log.warning("a catalog has an error, so texts fall back", reason=str(problem))
    return shop_catalogs(settings.mail_language, own)


def shop_catalogs(language: str, own: Mapping[str, Texts]) -> Catalogs:
    """Combine the built-in texts with the result of `read_directory`."""
    return Catalogs(language=language, own={**_only_catalogs(own), **own})


def read_directory(directory: Path | None) -> tuple[dict[str, Texts], list[FileProblem]]:
    """Return the usable texts of a directory's `LANGUAGE.po` files by language, and the problems."""
    try:
        paths = sorted(directory.iterdir()) if directory else []
    except OSError as error:
        return {}, [FileProblem(file=str(directory), message=f"cannot read the directory: {error.strerror}")]
    languages: dict[str, Texts] = {}
    problems = []
    for path in paths:
        if path.suffix.lower() == ".po" and not path.name.startswith("."):
            texts, file_problems = _read_file(path)
            problems += file_problems
            languages[language_fallbacks(path.stem)[0]] = texts
    return languages, problems


def _only_catalogs(own: Mapping[str, Texts]) -> dict[str, Texts]:
    """Return the texts of each language that has only one catalog, such as `it-it` for `it`."""
    by_language = defaultdict[str, list[str]](list)
    for tag in own:
        by_language[language_fallbacks(tag)[-1]].append(tag)
    only = {language: own[tag] for language, (tag, *others) in by_language.items() if not others and _is_general(tag)}
    return only | {other: only[tag] for tag, other in _SYNONYMS.items() if tag in only and other not in by_language}


def _is_general(tag: str) -> bool:
    """Return whether a catalog can serve its whole language.

    `zh-tw` cannot, because it has another script. `de-ch` cannot, because it adapts the built-in texts to one region.
    """
    known = locale(tag)
    if known is None:
        return False
    _, region, script, *_ = parse_locale(get_global("likely_subtags").get(known.language, known.language))
    if known.language in builtin_texts():
        return tag == f"{known.language}-{region}".lower()
    return known.script in {None, script}


def _read_file(path: Path) -> tuple[Texts, list[FileProblem]]:
    locale_ = locale(path.stem)
    if locale_ is None:
        return {}, [FileProblem(file=str(path), message="the name must be a language tag, such as it.po or pt-BR.po")]
    try:
        source = read_text(path)
    except (OSError, UnreadableTextError) as error:
        return {}, [FileProblem(file=str(path), message=str(error))]
    return read_translations(source, file=str(path), locale=locale_, english=builtin_texts()[ENGLISH])
