"""What letters say, in which language, and how a shop puts its own in their place."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways.mail.rendering import EmailRenderer, RenderedEmail
from orderwright.infrastructure.gateways.mail.template_context import LETTERS
from orderwright.infrastructure.gateways.mail.template_files import template_files
from orderwright.infrastructure.gateways.mail.template_validation import check_templates
from orderwright.infrastructure.gateways.mail.tracking_links import TrackingLinks
from tests.docs.page import ROOT

Write = Callable[[str, str], None]

MANUAL = ROOT / "docs" / "mail.md"
REFUND = {"amount": "123450", "currency": "EUR"}


@pytest.fixture
def own(tmp_path: Path) -> Write:
    def write(name: str, text: str) -> None:
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")

    return write


def written(
    name: str, facts: Mapping[str, str], *, folder: Path | None = None, language: str = "en", tracking_url: str = ""
) -> RenderedEmail:
    letters = EmailRenderer(template_files(folder), shop="Shop", language=language, links=TrackingLinks(tracking_url))
    return letters.write(name, facts, order="1001", to="Ada")


def flaws(folder: Path) -> list[str]:
    return [str(flaw).removeprefix(f"{folder}/") for flaw in check_templates(folder)]


def test_our_own_letters_have_no_flaw_and_every_one_has_html() -> None:
    assert not check_templates(None)
    assert all(written(name, facts[0], language=tag).html for name, facts in LETTERS.items() for tag in ("en", "de"))


@pytest.mark.parametrize(
    ("language", "subject", "amount"),
    [
        ("de", "Ihre Erstattung: Bestellung 1001", "1.234,50\xa0€"),
        ("de-AT", "Ihre Erstattung: Bestellung 1001", "€\xa01.234,50"),
        ("DE_x", "Ihre Erstattung: Bestellung 1001", "1.234,50\xa0€"),
        ("en-GB", "Your refund: order 1001", "€1,234.50"),
        ("fr", "Your refund: order 1001", "€1,234.50"),
        ("", "Your refund: order 1001", "€1,234.50"),
    ],
)
def test_a_letter_speaks_the_language_of_its_reader(language: str, subject: str, amount: str) -> None:
    letter = written("refunded", {**REFUND, "language": language})
    assert letter.subject == subject
    assert amount in letter.text


@pytest.mark.parametrize(
    ("minor_units", "currency", "shown"),
    [
        ("1500", "JPY", "¥1,500"),
        ("1234", "KWD", "KWD1.234"),
        ("1234", "IQD", "IQD1.234"),
        ("5", "USD", "$0.05"),
    ],
)
def test_amounts_have_the_decimals_of_their_currency(minor_units: str, currency: str, shown: str) -> None:
    assert f"sent {shown} back" in written("refunded", {"amount": minor_units, "currency": currency}).text


def test_a_parcel_can_be_followed_where_the_carrier_has_a_page() -> None:
    pattern = "https://carrier.example/?id={tracking}"
    letter = written("parcel_shipped", {"tracking": 'A&"1'}, tracking_url=pattern)
    assert "https://carrier.example/?id=A%26%221" in letter.text
    assert 'href="https://carrier.example/?id=A%26%221"' in (letter.html or "")
    assert 'tracking number: A&"1' in written("parcel_shipped", {"tracking": 'A&"1'}).text
    assert "racking" not in written("parcel_shipped", {"tracking": ""}, tracking_url=pattern).text


def test_without_a_page_of_the_shop_s_it_is_the_carrier_s_own() -> None:
    letter = written("parcel_shipped", {"tracking": "1Z999", "carrier": "UPS"})
    assert "https://www.ups.com/track?tracknum=1Z999" in letter.text


def test_cancelled_lines_are_a_list_whatever_the_articles_are_called() -> None:
    facts = {"reason": "inventory", "lines": "2 x tea, green, 1 x <b>, and 3 more"}
    letter = written("lines_cancelled", facts, language="de")
    assert "- 2 x tea, green\n- 1 x <b>\n- und 3 weitere\n" in letter.text
    assert "<bdi>1 x &lt;b&gt;</bdi>" in (letter.html or "")


def test_a_shop_replaces_one_letter_and_keeps_the_others(own: Write, tmp_path: Path) -> None:
    own("de/refunded.txt", "Subject: Geld für {{ name }}\n\n{{ amount }} am {{ '2026-12-21' | date }}\n")
    letter = written("refunded", REFUND, folder=tmp_path, language="de")
    assert (letter.subject, letter.text) == ("Geld für Ada", "1.234,50\xa0€ am 21. Dezember 2026\n")
    assert letter.html is None, "our HTML would say something else"
    assert written("order_cancelled", {"reason": "staff"}, folder=tmp_path, language="de").html


def test_a_shop_replaces_the_frame_of_all_html(own: Write, tmp_path: Path) -> None:
    own("_layout.html", "<html dir={{ direction }}>{% block letter %}{% endblock %}<img src=logo></html>")
    assert "<img src=logo>" in (written("refunded", REFUND, folder=tmp_path).html or "")


def test_a_shop_adds_a_language(own: Write, tmp_path: Path) -> None:
    own("ar/refunded.txt", "Subject: {{ order }}\n\n{{ amount }}\n")
    own("ar/refunded.html", "<p dir={{ direction }}>{{ name }}</p>")
    assert not flaws(tmp_path)
    assert written("refunded", {**REFUND, "language": "ar-EG"}, folder=tmp_path).html == "<p dir=rtl>Ada</p>"
    with pytest.raises(Misconfigured, match="no text for parcel_shipped"):
        written("refunded", REFUND, folder=tmp_path, language="ar")


def test_a_template_may_come_from_windows(tmp_path: Path) -> None:
    (tmp_path / "de").mkdir()
    (tmp_path / "de" / "refunded.txt").write_bytes("Subject: Für Sie\r\n\r\n{{ amount }}\r\n".encode("utf-8-sig"))
    assert not flaws(tmp_path)
    assert written("refunded", REFUND, folder=tmp_path, language="de").subject == "Für Sie"


@pytest.mark.parametrize(
    ("name", "text", "flaw"),
    [
        ("en/refunded.txt", "Subject: x\n\n{{ amout }}", "en/refunded.txt:3: the letter refunded has no fact 'amout'"),
        (
            "en/refunded.txt",
            "Subject: x\n{% if 0 %}\n{{ y }}{% endif %}",
            "en/refunded.txt:3: the letter refunded has no",
        ),
        ("en/refunded.txt", "Subject: x\n{% if shop %}", "en/refunded.txt:2: Unexpected end of template"),
        ("en/refunded.txt", "Subject: x\n{{ shop | loud }}", "en/refunded.txt:2: there is no filter 'loud'"),
        ("en/refunded.txt", "Subject: x\n\n{{ shop.owner.name }}", "en/refunded.txt:3: 'str object' has no attribute"),
        ("en/refunded.txt", "Subject: x\n{{ 1 / 0 }}", "en/refunded.txt:2: division by zero"),
        ("en/refunded.txt", "Subject: x\n{{ shop.__class__.mro() }}", "en/refunded.txt:2: access to attribute"),
        ("en/refunded.txt", "Subject: x\n{% include 'y' %}", "en/refunded.txt:2: y"),
        ("en/refunded.txt", "Hello {{ name }}", "en/refunded.txt:1: a letter begins with a line `Subject: ...`"),
        ("en/refunded.html", "{% include 'en/refunded.txt' %}", "en/refunded.html:1: en/refunded.txt is plain text"),
        ("_layout.html", "\n{{ owner }}", "_layout.html:2: 'owner' is undefined"),
        ("en/refund.txt", "Subject: x", "en/refund.txt: nothing uses this file"),
        ("fr/refunded.html", "x", "fr/refunded.html: nobody sees it"),
        ("pictures/refunded.txt", "x", "pictures: the name of this folder is no language"),
    ],
)
def test_a_flaw_is_found_with_its_file_and_line(name: str, text: str, flaw: str, own: Write, tmp_path: Path) -> None:
    own(name, text)
    assert flaws(tmp_path)[0].startswith(flaw)


def test_the_letter_of_the_manual_can_be_sent(own: Write, tmp_path: Path) -> None:
    text, html = re.findall(r"```(?:html)?\n((?:Subject:|{%).*?)```", MANUAL.read_text(encoding="utf-8"), re.DOTALL)
    own("en/refunded.txt", text)
    own("en/refunded.html", html)
    assert not flaws(tmp_path)
    assert written("refunded", REFUND, folder=tmp_path).subject == "€1,234.50 for you"


def test_a_folder_that_is_not_there_is_a_flaw(tmp_path: Path) -> None:
    assert "there is no such folder" in str(check_templates(tmp_path / "nowhere")[0])
