"""The built-in catalogs, a shop's own, and what `doctor` says about them."""

import io
from importlib.resources import files
from pathlib import Path

import pytest
from babel import Locale
from babel.messages.pofile import read_po
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.back_office.doctor import customer_messages
from orderwright.application.back_office.translations.catalogs import Catalogs, builtin_texts, load_catalogs
from orderwright.application.back_office.translations.po_file import read_translations
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.workers.alerts.scanner import select_alerts
from tests.kit.paths import ROOT

BUILTIN = files("orderwright.application.back_office.translations")
ENGLISH = builtin_texts()["en"]
ORDER = 'msgctxt "order"\nmsgid "Order {order}"\nmsgstr "Ordine {order}"\n'
MORE = 'msgctxt "email_more"\nmsgid "a"\nmsgid_plural "b"\nmsgstr[0] "{count} inny"\nmsgstr[1] "{count} inne"\n'


def settings_with(directory: Path, name: str, text: str, *, encoding: str = "utf-8", **settings) -> Settings:
    (directory / name).write_bytes(text.encode(encoding))
    return Settings(customer_translations=directory, **settings)


def entries(name: str) -> list[tuple]:
    return [(entry.context, entry.id) for entry in read_po(io.BytesIO((BUILTIN / name).read_bytes())) if entry.id]


@pytest.mark.parametrize("language", ["de", "fr"])
def test_a_builtin_language_translates_every_current_text_with_all_its_placeholders(language):
    texts = builtin_texts()[language]
    assert set(entries(f"{language}.po")) == set(entries("messages.pot"))
    assert {key: text.placeholders() for key, text in texts.items()} == {
        key: text.placeholders() for key, text in ENGLISH.items()
    }


@pytest.mark.parametrize(("language", "singular"), [("en", {1}), ("de", {1}), ("fr", {0, 1})])
def test_plurals_follow_the_language(language, singular):
    t = Catalogs().translator(language)
    one = t("email_to_follow", count=1)
    assert {count for count in range(4) if t("email_to_follow", count=count) == one} == singular


def test_a_language_with_three_plural_forms_needs_no_header(tmp_path):
    t = load_catalogs(settings_with(tmp_path, "pl.po", MORE + 'msgstr[2] "{count} innych"')).translator("pl")
    assert [t("email_more", count=count) for count in (1, 22, 5)] == ["1 inny", "22 inne", "5 innych"]


@pytest.mark.parametrize("language", ["es", "fr", "it", "pt-BR"])
def test_two_forms_suffice_in_a_language_that_has_another_for_millions(tmp_path, language):
    t = load_catalogs(settings_with(tmp_path, f"{language}.po", MORE)).translator(language)
    assert [t("email_more", count=count).split()[1] for count in (1, 2, 1_000_000)] == ["inny", "inne", "inne"]


@pytest.mark.parametrize(
    ("names", "language", "is_used"),
    [
        ("it_IT", "it", True),
        ("it_IT", "it-CH", True),
        ("de_DE", "de", True),
        ("de_CH", "de", False),
        ("pt_PT", "pt", True),
        ("nb", "no", True),
        ("nb_NO", "no-NO", True),
        ("no", "nb", True),
        ("zh_CN", "zh", True),
        ("zh_TW", "zh-CN", False),
        ("sr-Latn", "sr", False),
        ("pt_BR pt_PT", "pt", False),
    ],
)
def test_the_only_catalog_of_a_language_serves_all_its_regions(tmp_path, names, language, is_used):
    for name in names.split():
        settings = settings_with(tmp_path, f"{name}.po", ORDER)
    assert (load_catalogs(settings).translator(language)("order", order="1") == "Ordine 1") == is_used


def test_a_missing_or_fuzzy_text_comes_from_the_shop_s_language(tmp_path):
    text = ORDER + '\n#, fuzzy\nmsgctxt "total"\nmsgid "Total"\nmsgstr "Totale"\n'
    t = load_catalogs(settings_with(tmp_path, "it.po", text, mail_language="de")).translator("it-CH")
    assert (t.language, t("order", order=1), t("total"), t("shipping")) == ("it", "Ordine 1", "Gesamt", "Versand")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_shop_replaces_one_text_of_one_region(tmp_path, encoding):
    text = 'msgctxt "total"\r\nmsgid "Total"\r\nmsgstr ""\r\n"Total, \\"grüezi\\""\r\n'
    catalogs = load_catalogs(settings_with(tmp_path, "de_CH.po", text, encoding=encoding))
    swiss = catalogs.translator("de-CH")
    assert (swiss("total"), swiss("shipping")) == ('Total, "grüezi"', "Versand")
    assert catalogs.translator("de")("total") == "Gesamt"


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("it.po", ORDER.replace('Ordine {order}"', "Ordine {order}"), ":3: syntax error"),
        ("it.po", ORDER.replace("Ordine", '"Ordine"'), ":3: syntax error"),
        ("it.po", ORDER.replace("msgstr", "msgtsr"), ":3: syntax error"),
        ("it.po", '\n"stray"\n' + ORDER, ":2: syntax error"),
        ("it.po", ORDER.replace("Ordine {order}", "{ordine}"), ":3: unknown placeholder {ordine} in order; available"),
        ("it.po", ORDER.replace("Ordine {order}", "{order.upper}"), ":3: unknown placeholder {order.upper}"),
        ("it.po", ORDER.replace("Ordine {order}", "{order:d}"), ":3: unknown placeholder {order:d}"),
        ("it.po", ORDER.replace("Ordine {order}", "{order"), ":3: order has an unmatched brace"),
        ("it.po", ORDER.replace('"order"', '"oder"'), ":3: unknown text 'oder'"),
        ("it.po", ORDER.partition("\n")[2], ":2: the entry has no msgctxt"),
        ("it.po", 'msgid ""\nmsgstr "Plural-Forms: nplurals=999999999; plural=0;\\n"\n', ":2: Plural-Forms is invalid"),
        ("it.po", 'msgid ""\nmsgstr "Plural-Forms: nplurals=2; plural=n;\\n"\n' + ORDER, ":2: Plural-Forms is invalid"),
        ("pl.po", MORE, ":4: email_more needs 3 plural forms"),
        ("italian.po", ORDER, ": the name must be a language tag"),
    ],
)
def test_doctor_reports_a_broken_catalog_and_its_texts_fall_back(tmp_path, name, text, problem):
    settings = settings_with(tmp_path, name, text)
    [finding] = customer_messages.examine(settings, [])
    assert finding.state == "fail"
    assert finding.why.startswith(f"{tmp_path / name}{problem}")
    t = load_catalogs(settings).translator(name.removesuffix(".po"))
    assert (t("order", order=1), t("email_more", count=5)) == ("Order 1", "and 5 more")


def test_doctor_reports_a_missing_directory(tmp_path):
    [finding] = customer_messages.examine(Settings(customer_translations=tmp_path / "nowhere"), [])
    assert (finding.state, "cannot read the directory" in finding.why) == ("fail", True)


HEADER = ['msgid ""', 'msgstr ""', '"Plural-Forms: nplurals=x; plural=n/0;\\n"', '"Language: ?\\n"', "#, fuzzy", "#~ x"]
LINES = st.sampled_from([*ORDER.splitlines(), *MORE.splitlines(), *HEADER])
ANY_TEXT = st.text('{}order!:\\"0', max_size=9).map('msgstr "{}"'.format)


@given(st.lists(LINES | ANY_TEXT | st.text(max_size=9), max_size=9))
def test_any_file_gives_problems_or_texts_that_can_be_shown(lines):
    texts, _ = read_translations("\n".join(lines), file="it.po", locale=Locale("it"), english=ENGLISH)
    t = Catalogs(own={"it": texts}).translator("it")
    assert all(isinstance(t(key, order="1", count=count), str) for key in texts for count in (0, 1, 2))


def test_doctor_names_the_texts_that_no_catalog_of_a_language_has(tmp_path):
    entries = (ROOT / "application/back_office/translations/de.po").read_text(encoding="utf-8").split("\n\n")
    older = [entry for entry in entries if '"email_nothing_to_pay"' not in entry]
    for name, catalog in {"nl": older, "sv": entries, "sv-FI": [], "de": [], "fr": [], "en-GB": []}.items():
        (tmp_path / f"{name}.po").write_text("\n\n".join(catalog), encoding="utf-8")
    _, finding = customer_messages.examine(Settings(customer_translations=tmp_path), [])
    assert (finding.state, finding.why.partition(": ")[2]) == ("warn", "nl lacks email_nothing_to_pay")
    assert select_alerts([finding]) == {}
