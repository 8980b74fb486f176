"""One catalog and one set of settings serve the emails, the customer's page and the packing slip."""

import re
import tomllib
from contextlib import closing
from datetime import UTC, datetime
from html import unescape

import pytest

from orderwright import commands as c
from orderwright.application.back_office.customer_page.content import order_content
from orderwright.application.back_office.doctor import customer_messages
from orderwright.application.back_office.shipping.packing_slips import Slip, render_slips, template_problems
from orderwright.application.back_office.shipping.pick_list import pick_list_entry
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.web.customer.rendering import Access, PageRenderer
from tests.kit.docs.page import Page
from tests.kit.emails import html_of, mail_server_of, text_of
from tests.kit.paths import ROOT
from tests.kit.shop.shop import Shop

MANUAL = Page("docs/how-to/email.md")
DETAILS = tomllib.loads(MANUAL.blocks("toml")[1].replace("MAIN", "north")) | {"warehouses": [{"id": "north"}]}
CUPS = {"sku": "cup", "name": "<i>Cup</i>", "quantity": 3, "amount": 1000}
NOW = datetime(2027, 1, 15, 23, 30, tzinfo=UTC)


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=10)
        yield shop


def settings_of(values):
    return load(values, environment={})[0]


def slip_of(shop, values):
    view = shop.view("o1")
    entry = pick_list_entry(view, 1, shop.world.key_store)
    slip = Slip(entry, view.placed.lines_by_number(), "1", "", [], view.placed.language, NOW)
    return render_slips([slip], settings_of(values)).decode()


def page_of(shop, values):
    view = shop.view("o1")
    order = order_content(
        view, now=NOW, expected_on={}, tracking_url=lambda *_: "", is_gift=False, return_days=30, payment_url=""
    )
    access = Access(
        has_postal_code=True,
        csrf="",
        address=None,
        returnable=[],
        return_deadline=None,
        return_form=1,
        can_cancel=False,
    )
    return PageRenderer(settings_of(values)).order(order, access, view.placed.language)


def shipping_email(shop, values, language):
    with mail_server_of(shop, **values) as server:
        shop.order(CUPS, email="customer@example.com", language=language)
        shop.ship()
    [email] = server.messages
    return email


def test_the_manual_adds_a_fourth_language_and_a_footer_with_one_file(shop, tmp_path):
    catalog = (ROOT / "application/back_office/translations/messages.pot").read_text(encoding="utf-8")
    for entry in MANUAL.blocks("po")[0].strip().split("\n\n"):
        start = catalog.index(entry.partition("\n")[0])
        catalog = catalog[:start] + entry + catalog[catalog.index("\n\n", start) :]
    (tmp_path / "it.po").write_text(catalog, encoding="utf-8")
    values = DETAILS | {"customer_translations": tmp_path}
    valid, incomplete = customer_messages.examine(settings_of(values), [])
    assert (valid.state, valid.why, incomplete.state) == ("ok", "it: 3 text(s)", "warn")

    email = shipping_email(shop, values, "it")
    assert email["Subject"] == "Il tuo pacco è in viaggio: ordine o1"
    assert "10,00\xa0€" in text_of(email)
    slip = slip_of(shop, values)
    assert "entro 30 giorni" in slip
    for output in (text_of(email), *map(unescape, (html_of(email), page_of(shop, values), slip))):
        assert "Ordine o1" in output
        assert "Tea & Co. GmbH, Teeweg 1, 10115 Berlin" in output
        assert "Privacy policy" in output
        assert "https://shop.example/it/privacy" in output


def test_markup_in_names_catalogs_and_settings_stays_text(shop, tmp_path):
    (tmp_path / "de.po").write_text('msgctxt "order"\nmsgid "Order {order}"\nmsgstr "<i>{order}</i> {{{{ 1 }}}}"')
    values = DETAILS | {"customer_translations": tmp_path, "customer_footer": "<i>{GmbH}</i>"}
    email = shipping_email(shop, values, "de")
    for html in (html_of(email), page_of(shop, values), slip_of(shop, values)):
        assert "<i>" not in html
        assert all(text in unescape(html) for text in ("<i>o1</i> {{ 1 }}", "<i>{GmbH}</i>", "<i>Cup</i>"))


def test_the_page_names_the_store_of_a_pickup_and_the_address_for_a_return(shop):
    shop.order(CUPS, service="pick-up", language="fr")
    shop.ship()
    shop.do(c.CreateReturn("o1"))
    address = "</strong><br><bdi>Tea &amp; Co. Mitte</bdi><br><bdi>Teeweg 1</bdi><br><bdi>10115 Berlin"
    page = page_of(shop, DETAILS)
    assert f"Adresse de retrait{address}" in page
    assert f"Adresse de retour{address}" in page
    assert "north" not in page


def test_a_slip_for_puerto_rico_has_the_postal_code_last(shop):
    town = {"city": "San Juan", "region": "PR", "postal_code": "00901", "country": "PR"}
    shop.order(CUPS, ship_to={"name": "Ana Rivera", "street": "1 Calle Luna", **town})
    assert "San Juan PR 00901" in slip_of(shop, {})


def test_a_slip_has_the_shop_s_date_the_sender_and_return_instructions(shop):
    shop.order(CUPS, language="de")
    slip = slip_of(shop, DETAILS | {"time_zone": "Europe/Berlin", "return_window_days": 1})
    assert "Lieferschein für Paket 1" in slip
    assert "16. Januar 2027" in slip
    assert "<b>Absender</b><br>Tea &amp; Co. Mitte<br>Teeweg 1" in slip
    assert "innerhalb von 1 Tag nach Erhalt" in slip
    assert "Rücksendeadresse: Tea &amp; Co. Mitte, Teeweg 1, 10115 Berlin, Deutschland" in slip
    assert "Rück" not in slip_of(shop, DETAILS | {"return_window_days": 0})


def test_a_shop_overrides_the_slip_and_a_broken_template_does_not_stop_printing(shop, tmp_path):
    shop.order(CUPS)
    template = tmp_path / "packing_slip.html"
    values = {"customer_templates": tmp_path}
    template.write_text(Page("docs/how-to/customer-page.md").blocks("html")[0])
    assert template_problems(settings_of(values)) == []
    assert "Opened tea cannot be returned." in slip_of(shop, values)

    template.write_text("\n{{ parcel.color }}")
    assert slip_of(shop, values) == slip_of(shop, {})
    [finding] = customer_messages.examine(settings_of(values), template_problems(settings_of(values)))
    assert (finding.state, finding.why.startswith(f"{template}:2: ")) == ("fail", True)


def lines_of(slip):
    """Return the text of each paragraph and table cell."""
    blocks = re.split(r"</?(?:p|div|td|th|tr)\b[^>]*>", slip)
    return [" ".join(unescape(re.sub("<[^>]+>", "", block)).split()) for block in blocks]


@pytest.mark.parametrize(
    ("language", "personalization", "gift_message"),
    [
        ("en", "Personalization: For <Gran>", "Gift message: Happy birthday!"),
        ("de", "Personalisierung: For <Gran>", "Grußbotschaft: Happy birthday!"),
        ("fr", "Personnalisation : For <Gran>", "Message cadeau : Happy birthday!"),
    ],
)
def test_the_slip_of_a_gift_labels_each_text_and_omits_the_buyers_note(shop, language, personalization, gift_message):
    shop.order(CUPS | {"text": "For <Gran>"}, language=language, note="It was on sale", gift_message="Happy birthday!")
    slip = slip_of(shop, {})
    assert {"cup <i>Cup</i>", personalization, gift_message} <= set(lines_of(slip))
    assert "on sale" not in slip


def test_any_other_slip_labels_the_buyers_note(shop):
    shop.order(CUPS, note="Ring twice")
    assert "Order note: Ring twice" in lines_of(slip_of(shop, {}))


def test_a_shops_own_slip_still_shows_personalization_and_the_gift_message(shop, tmp_path):
    (tmp_path / "packing_slip.html").write_text("<p>{{ parcel.goods[0][2] }}</p><p>{{ parcel.note }}</p>")
    shop.order(CUPS | {"text": "For Gran"}, note="It was on sale", gift_message="Happy birthday!")
    assert {"<i>Cup</i> For Gran", "Happy birthday!"} <= set(lines_of(slip_of(shop, {"customer_templates": tmp_path})))
