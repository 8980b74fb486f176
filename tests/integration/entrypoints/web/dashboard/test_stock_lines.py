"""Receive, count and transfer many lines in the dashboard, pasted or uploaded."""

import io
from datetime import UTC, datetime

import pytest

from orderwright import commands as c
from orderwright.application.back_office.shipping.packing import PackParcel
from orderwright.application.back_office.stock.commands import ReceiveRest
from orderwright.application.back_office.stock.count_batches import CountRun
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.stock_changes import StockAddition
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.process import Policy
from orderwright.domain.values import OrderLine
from orderwright.domain.variations import Variation
from orderwright.entrypoints.web.dashboard.roles import Role
from tests.kit import stock_exports
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users

NAME = '<i>"Tasse"</i> & 茶碗'
SETTINGS = {"warehouses": [{"id": "north"}, {"id": "south"}], "products": {"cup": {"name": NAME}}}


@pytest.fixture
def staff(shop, database, make_dashboard):
    """A user with the warehouse role, whose warehouse `north` has 50 cups and 10 pots."""
    shop.receive("cup", 50)
    shop.receive("pot", 10)
    catch_up(database)
    add_users(database, Role.WAREHOUSE)
    browser = Browser(make_dashboard(**SETTINGS))
    browser.sign_in(Role.WAREHOUSE, PASSWORD)
    return browser


def text(response):
    return " ".join(ParsedPage(response.text).text.split())


def review(staff, action, lines="", **fields):
    if isinstance(lines, bytes):
        fields["file"] = (io.BytesIO(lines), "lines.csv")
    else:
        fields["lines"] = lines
    return staff.review(f"/stock/{action}", f"/stock/{action}", **fields)


def on_hand(shop):
    return shop.stock("cup").on_hand, shop.stock("pot").on_hand


def place_order(shop):
    """Put a parcel with 3 cups and 1 pot on the pick list."""
    shop.policy = Policy(sender="person")
    shop.place("o1")
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), shop.worker(), wake_ready_jobs=True)


def ship_order(shop):
    shop.handler.execute(c.ShipParcel("o1", tracking="T"), actor="test")
    drive(shop, lambda: not shop.stock().allocated, shop.worker(), wake_ready_jobs=True)


def test_a_count_reads_a_workbook_with_other_headers_and_lists_rows_without_a_sku(shop, staff):
    file = stock_exports.workbook([["Name", "Nr", "Ist"], ["Sticker", None, 7], ["Cup", "cup", 48]])
    preview = review(staff, "count", file, sku_column="Nr", quantity_column="Ist")
    assert "Line 2: skipped, because the row has no SKU" in text(preview)
    assert "50 → 48" in text(preview)
    assert on_hand(shop) == (50, 10)


def test_the_totals_of_a_pasted_pivot_table_are_skipped(shop, staff):
    preview = text(review(staff, "receive", "cup\t4\ncup\t1\ncup Total\t5\nGesamtergebnis\t5", delivery="D1"))
    assert "Add 5 units of 1 SKU at north" in preview
    assert preview.count("was skipped as a totals row") == 2
    refusal = text(review(staff, "receive", "cup\t12\npot\t60\nGrand Total\t18", delivery="D2"))
    assert "is 18, but the rows that it covers add up to 72" in refusal


def test_a_pasted_delivery_shows_names_changes_and_skipped_lines_and_is_booked_once(shop, staff):
    lines = "cup\t4\r\nPOT\t2\rcup\t1\r\npot\t0\r\nTotal\t7"
    preview = review(staff, "receive", lines, delivery="D1")
    for expected in (
        "Add 5 units of 1 SKU at north",
        "2 of 3 SKUs will be skipped",
        f"{NAME} cup 5 50 → 55",
        "Did you mean pot? 2 skipped",
        "pot The quantity is 0. 0 skipped",
        "Line 5 has no sku and was skipped",
    ):
        assert expected in text(preview)
    assert on_hand(shop) == (50, 10)
    assert "Skipped: POT, pot." in staff.follow(staff.confirm(preview))
    assert "were not booked again" in staff.follow(staff.confirm(preview))
    assert (*on_hand(shop), shop.stock("POT").on_hand) == (55, 10, 0)

    edited = staff.confirm(preview, edit="1")
    assert "POT\t2\n" in edited.text
    corrected = staff.confirm(edited, lines="cup 5\npot 2")
    assert "cup 5 already booked" in text(corrected)
    staff.follow(staff.confirm(corrected))
    assert on_hand(shop) == (55, 12)
    assert "was booked with 5 units before" in text(review(staff, "receive", "cup 6", delivery="D1"))
    staff.follow(staff.confirm(review(staff, "receive", "cup 6", delivery="D1", part="2")))
    assert on_hand(shop) == (61, 12)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_an_uploaded_file_adds_new_products_on_request_and_cannot_be_booked_twice(shop, staff, encoding):
    file = "Delivery note\r\nName;Item no;Qty\r\nCup;cup;4\r\nNew;crème;2\r\n".encode(encoding)
    staff.follow(staff.confirm(review(staff, "receive", file, delivery="D1", new_skus="on")))
    again = review(staff, "receive", file, delivery="D1", new_skus="on")
    assert "Nothing to book" in text(again)
    assert "<button>Confirm" not in again.text
    assert (shop.stock().on_hand, shop.stock("cr%C3%A8me").on_hand) == (54, 2)


def test_an_upload_that_is_not_unicode_is_booked_only_with_its_encoding(shop, staff):
    file = "SKU;Quantity\r\ncup;4\r\nЩИ-1;2\r\n".encode("cp1251")
    refused = review(staff, "receive", file, delivery="D1", new_skus="on")
    assert refused.status_code == 409
    assert all(part in text(refused) for part in ("line 3 ", "CSV UTF-8", 'under "File encoding"'))
    assert '<option value="cp1251">' in refused.text
    assert review(staff, "receive", file, delivery="D1", encoding="hex").status_code == 409
    assert shop.stock().on_hand == 50
    staff.follow(staff.confirm(review(staff, "receive", file, delivery="D1", new_skus="on", encoding="cp1251")))
    assert (shop.stock().on_hand, shop.stock("%D0%A9%D0%98-1").on_hand) == (54, 2)


def test_changes_that_differ_from_the_preview_need_another_confirmation(shop, staff):
    preview = review(staff, "receive", "cup 4\npot 2", delivery="D1")
    assert staff.confirm(preview, lines="cup 40\npot 2").status_code == 409
    shop.handler.execute(c.ReceiveStock("north", "pot", 2, delivery="D1"), actor="test")
    changed = staff.confirm(preview)
    assert (changed.status_code, on_hand(shop)) == (409, (50, 12))
    staff.follow(staff.confirm(changed))
    assert on_hand(shop) == (54, 12)


def test_a_transfer_moves_all_its_lines_or_none(shop, staff):
    transfer = {"delivery": "T1", "destination": "south"}
    assert "Lines: pot at north" in text(review(staff, "transfer", "cup 5\npot 11", **transfer))
    preview = review(staff, "transfer", "cup 5\npot 1", **transfer)
    assert "Transfer 6 units of 2 SKUs from north to south" in text(preview)
    staff.follow(staff.confirm(preview))
    assert "Nothing to book" in text(review(staff, "transfer", "cup 5\npot 1", **transfer))
    assert on_hand(shop) == (45, 9)
    arrival = review(staff, "receive", "cup 6\npot 1", warehouse="south", delivery="T1")
    assert "arrived beyond the expected units" in text(arrival)


def test_a_count_keeps_a_parcel_that_ships_during_its_review_even_if_it_is_uploaded_again(shop, staff):
    place_order(shop)
    file = b"sku,counted\ncup,49\npot,11\n"
    preview = review(staff, "count", file, packed_included="yes")
    assert ("49 50 → 49" in text(preview), "This may be a mistake" in text(preview)) == (True, False)
    ship_order(shop)
    corrected = staff.confirm(staff.confirm(preview, edit="1"), lines="cup 49\npot 11")
    assert "cup The stock on hand changes from 47 to 46 (since the count: -3 shipped)" in text(corrected)
    assert "Stock counted" in staff.follow(staff.confirm(preview))
    assert "were not booked again" in staff.follow(staff.confirm(preview))
    again = text(review(staff, "count", file, packed_included="yes"))
    assert "This may be a mistake" in again
    assert again.count("an equal request") == 2
    assert on_hand(shop) == (46, 10)

    now = datetime.now(UTC).isoformat()
    staff.follow(staff.confirm(review(staff, "count", file, packed_included="yes", at=now)))
    assert on_hand(shop) == (49, 11)


@pytest.mark.parametrize(
    "change", [c.AdjustStock("north", "pot", 3, reason="found"), c.ReceiveStock("north", "pot", 3, delivery="D9")]
)
def test_an_equal_count_after_a_change_is_booked_once(shop, staff, change):
    staff.follow(staff.confirm(review(staff, "count", "pot 8", packed_included="yes")))
    shop.handler.execute(change, actor="test")
    preview = review(staff, "count", "pot 8", packed_included="yes")
    assert all(part in text(preview) for part in ("11 → 8", "Units written off: 3"))
    staff.follow(staff.confirm(preview))
    assert on_hand(shop) == (50, 8)
    shop.receive("pot", 2)
    staff.follow(staff.confirm(preview))
    assert on_hand(shop) == (50, 10)


def test_a_count_without_a_time_asks_about_a_gain_that_a_recent_shipment_could_explain(shop, staff):
    place_order(shop)
    ship_order(shop)
    preview = review(staff, "count", "cup 50\npot 8", packed_included="yes")
    assert "3 units shipped in the last day" in text(preview)
    assert "This may be a mistake" in text(preview)
    assert on_hand(shop) == (47, 9)
    staff.follow(staff.confirm(preview))
    assert on_hand(shop) == (50, 8)


def test_a_doubt_that_arises_during_the_review_of_a_count_is_shown_before_anything_is_booked(shop, staff):
    preview = review(staff, "count", "cup 55\npot 9", packed_included="yes")
    assert "This may be a mistake" not in text(preview)
    shop.handler.execute(c.ExpectStock("north", "cup", 5, delivery="PO", date=datetime.now(UTC).date()), actor="test")
    changed = staff.confirm(preview)
    assert (changed.status_code, on_hand(shop)) == (409, (50, 10))
    assert "the expected delivery PO" in text(changed)
    staff.follow(staff.confirm(changed))
    assert on_hand(shop) == (55, 9)


def test_a_doubt_that_arises_while_a_count_is_booked_skips_its_line(shop, staff, monkeypatch):
    preview = review(staff, "count", "cup 55\npot 9", packed_included="yes")
    record = CountRun.record

    def expect_cups_first(run, on_progress, *, dry_run):
        if not dry_run:
            delivery = c.ExpectStock("north", "cup", 5, delivery="PO", date=datetime.now(UTC).date())
            shop.handler.execute(delivery, actor="test")
        record(run, on_progress, dry_run=dry_run)

    monkeypatch.setattr(CountRun, "record", expect_cups_first)
    assert "the expected delivery PO" in text(staff.confirm(preview))
    assert on_hand(shop) == (50, 9)


def test_a_count_asks_about_packed_parcels_and_large_losses_and_names_the_orders_that_lose_units(shop, staff):
    place_order(shop)
    shop.handler.execute(PackParcel("o1", lines={1: 3, 2: 1}), actor="test")
    assert "I counted them too" in text(review(staff, "count", "cup 0\npot 9"))
    large = text(review(staff, "count", "cup 5000\npot -1", packed_included="yes"))
    assert all(reason in large for reason in ("This may be a mistake", "unusually large", "is negative"))
    preview = review(staff, "count", "cup 0\npot 9", packed_included="yes")
    assert "write off 51 of the 60 recorded units" in text(preview)
    assert "These orders lose units: o1" in text(preview)
    staff.follow(staff.confirm(preview))
    assert on_hand(shop) == (0, 9)


@pytest.mark.parametrize("is_stored", [False, True])
def test_an_interrupted_count_lists_what_was_booked_and_can_be_completed(shop, staff, monkeypatch, is_stored):
    place_order(shop)
    preview = review(staff, "count", "cup 51\npot 0", packed_included="yes")
    execute = CommandHandler.execute

    def fail_on_pots(handler, command, **options):
        if isinstance(command, c.CountStock) and not options["dry_run"]:
            if is_stored:
                execute(handler, command, **options)
            raise StoreUnavailable("no reply")
        return execute(handler, command, **options)

    with monkeypatch.context() as patch:
        patch.setattr(CommandHandler, "execute", fail_on_pots)
        interrupted = staff.confirm(preview)
    assert interrupted.status_code == 503
    assert "10 → 0 not confirmed cup 51 50 → 51 booked" in text(interrupted)
    staff.follow(staff.confirm(interrupted))
    assert on_hand(shop) == (51, 0)


def test_lines_that_cannot_be_read_are_refused_with_the_reason(shop, staff):
    for lines, reason in (
        ("cup 1\n" * 1002, "the limit is 1,000 lines and 200 kB"),
        (b"x" * 200_001, "the limit is 1,000 lines and 200 kB"),
        ("", "enter a SKU and its units, or many lines"),
        (b"PK\x03\x04", "save it as .xlsx or CSV"),
        (b"", "no line has a SKU and a quantity"),
        ("cup 1\npot 2x", "line 2: quantity must be a whole number"),
        (stock_exports.workbook([[1234, 5]], formats={"A1": "000-000"}), "line 1: the SKU cell holds 1234"),
        ("warehouse,sku,qty\nsouth,cup,1", "this row is for warehouse south, not north"),
        ("SKU,In stock?,Stock\ncup,1,4", "omits the units of open orders"),
        (stock_exports.ODOO, "keep only the rows of one"),
    ):
        refused = review(staff, "count", lines)
        assert (refused.status_code, reason in text(refused)) == (409, True), text(refused)
    assert "either one SKU or many lines" in text(review(staff, "count", "cup 1", sku="pot", quantity="1"))
    assert on_hand(shop) == (50, 10)


def test_the_stock_pages_show_names_and_find_products_by_name(shop, database, staff):
    for sku in ("cup", "pot"):
        shop.handler.execute(c.ExpectStock("north", sku, 1, delivery="PO", date=datetime.now(UTC).date()), actor="test")
    catch_up(database)
    for path in ("/stock", "/stock/incoming"):
        assert "pot" in staff.page(path).text
        found = staff.page(f"{path}?name=tasse").text
        assert (NAME in found, "pot" in found) == (True, False)
        assert "No matching" in staff.page(f"{path}?name=kettle").text


def test_a_sku_that_contains_an_amount_keeps_its_spelling_in_a_review(staff):
    sku = "Voucher EUR 25.00"
    preview = review(staff, "receive", sku=sku, quantity="2", delivery="D1", **{"accepted:sku": sku})
    assert "€" not in text(preview)
    assert "€" not in staff.follow(staff.confirm(preview))


def test_a_corrected_count_says_that_it_keeps_its_time(staff):
    edited = staff.confirm(review(staff, "count", "cup 48", packed_included="yes"), edit="1")
    assert "If you have counted again since, enter the new time" in text(edited)
    assert "Leave the time empty if you have just counted" not in text(edited)


def test_the_preview_warns_of_a_delivery_that_was_booked_under_another_spelling(staff):
    staff.follow(staff.confirm(review(staff, "receive", "cup 4", delivery="DN-101")))
    for spelling in ("dn-101", "DN 101", "DN/101"):
        assert "already received under DN-101" in text(review(staff, "receive", "cup 4", delivery=spelling))
    assert "already received under" not in text(review(staff, "receive", "cup 4", delivery="DN-102"))


def test_new_skus_are_skipped_with_advice_or_shown_as_new(staff):
    assert 'select "Add unknown SKUs as new products"' in text(review(staff, "receive", "lid 4", delivery="D1"))
    assert "Add unknown" not in text(review(staff, "transfer", "lid 4", delivery="T1", destination="south"))
    preview = review(staff, "receive", "lid 4", delivery="D1", new_skus="on")
    assert "lid new The SKU lid is unknown. 4 0 → 4" in text(preview)
    assert "New products can take a moment to appear" in staff.follow(staff.confirm(preview))


def test_a_new_sku_keeps_its_nearest_match(staff):
    assert "Did you mean pot?" in text(review(staff, "receive", "pto 4", delivery="D1", new_skus="on"))


def test_a_backordered_sku_is_known_at_its_first_delivery(shop, database, staff):
    shop.place_lines("o1", OrderLine(number=1, sku="lid", quantity=2, amount=100))
    drive(shop, lambda: shop.stock("lid").backordered, shop.worker(), wake_ready_jobs=True)
    catch_up(database)
    single = review(staff, "receive", sku="lid", quantity="4", delivery="D1")
    assert (single.status_code, "check its spelling" in text(single)) == (200, False)
    staff.follow(staff.confirm(review(staff, "receive", "lid 4", delivery="D1")))
    assert shop.stock("lid").on_hand == 4


@pytest.mark.parametrize("lines", ["Shirt 42,100", "Shirt 42 100", b"Shirt 42,100\n"])
def test_a_known_sku_that_ends_in_a_number_needs_no_header(shop, database, staff, lines):
    shop.handler.execute(c.ReceiveStock("north", "Shirt 42", 5, delivery="D0"), actor="test")
    catch_up(database)
    assert "5 → 105" in text(review(staff, "receive", lines, delivery="D1"))


def review_whole_delivery(staff):
    [link] = {link for link in staff.page("/stock/incoming").links if "all=1" in link}
    form = staff.get(link)
    lines = form.text.partition("<textarea")[2].partition(">\n")[2].partition("</textarea>")[0]
    return staff.confirm(staff.confirm(staff.confirm(form, lines=lines), edit="1"), lines=lines)


@pytest.mark.parametrize("received", [0, 4, 5])
@pytest.mark.parametrize("is_transfer", [True, False])
def test_the_rest_of_a_delivery_is_received_once_from_the_incoming_list(shop, database, staff, is_transfer, received):
    for sku, units in (("cup", 10), ("pot", 1)):
        command = c.ExpectStock("south", sku, units, delivery="T1", date=datetime.now(UTC).date())
        if is_transfer:
            command = c.TransferStock("north", sku, units, destination="south", delivery="T1")
        shop.handler.execute(command, actor="test")
    if received:
        shop.handler.execute(c.ReceiveStock("south", "cup", received, delivery="T1"), actor="test")
    catch_up(database)
    [link] = [link for link in staff.page("/stock/incoming").links if "/receive?" in link and "sku=cup" in link]
    single = staff.confirm(staff.get(link))
    assert f"{received} → 10" in text(single)
    first, second = review_whole_delivery(staff), review_whole_delivery(staff)
    for preview in (first, first, second, single):
        staff.follow(staff.confirm(preview))
        stocks = [shop.stock(sku, "south") for sku in ("cup", "pot")]
        assert [(stock.on_hand, dict(stock.incoming)) for stock in stocks] == [(10, {}), (1, {})]


@pytest.mark.parametrize("further", [2, 6])
@pytest.mark.parametrize("is_transfer", [True, False])
def test_an_outdated_rest_of_a_delivery_is_refused(shop, database, staff, is_transfer, further):
    command = c.ExpectStock("south", "cup", 10, delivery="D1", date=datetime.now(UTC).date())
    if is_transfer:
        command = c.TransferStock("north", "cup", 10, destination="south", delivery="D1")
    shop.handler.execute(command, actor="test")
    shop.handler.execute(c.ReceiveStock("south", "cup", 4, delivery="D1"), actor="test")
    catch_up(database)
    [link] = [link for link in staff.page("/stock/incoming").links if "/receive?" in link and "sku=cup" in link]
    previews = [staff.confirm(staff.get(link)), review_whole_delivery(staff)]
    shop.handler.execute(c.ReceiveStock("south", "cup", further, delivery="D1", part="N2"), actor="test")
    for page in (*previews, staff.get(link)):
        refused = staff.confirm(page)
        assert (refused.status_code, shop.stock("cup", "south").on_hand) == (409, 4 + further)
        assert f"is now {6 - further}, not 6" in text(refused)
    staff.follow(staff.confirm(staff.confirm(refused, part="N3")))
    assert shop.stock("cup", "south").on_hand == 10 + further


def test_the_rest_of_a_delivery_is_refused_after_a_concurrent_receipt(shop, monkeypatch):
    shop.handler.execute(c.ExpectStock("north", "cup", 6, delivery="D1", date=datetime.now(UTC).date()), actor="test")
    book = StockAddition.book

    def book_after_another_receipt(*args, **kwargs):
        monkeypatch.setattr(StockAddition, "book", book)
        shop.handler.execute(c.ReceiveStock("north", "cup", 6, delivery="D1", part="N2"), actor="test")
        return book(*args, **kwargs)

    monkeypatch.setattr(StockAddition, "book", book_after_another_receipt)
    with pytest.raises(CommandRefused, match="is now 0, not 6"):
        shop.handler.execute(ReceiveRest("north", "cup", 6, delivery="D1", part="rest of 6"), actor="test")


def test_a_whole_delivery_needs_another_review_if_someone_else_has_received_it(shop, database, staff):
    shop.handler.execute(c.ExpectStock("south", "cup", 10, delivery="D1", date=datetime.now(UTC).date()), actor="test")
    catch_up(database)
    preview = review_whole_delivery(staff)
    shop.handler.execute(c.ReceiveStock("south", "cup", 10, delivery="D1", part="N2"), actor="test")
    changed = staff.confirm(preview)
    assert (changed.status_code, shop.stock("cup", "south").on_hand) == (409, 10)
    assert "not among the outstanding units" in text(changed)
    assert staff.confirm(changed).status_code == 303


@pytest.mark.parametrize(
    ("action", "fields", "level"),
    [
        ("receive", {"delivery": "D1"}, 62),
        ("adjust", {"direction": "remove", "note": "broken"}, 58),
        ("transfer", {"delivery": "T1", "destination": "south"}, 58),
    ],
)
def test_the_review_of_one_sku_has_the_resulting_level_although_the_read_model_lags(shop, staff, action, fields, level):
    shop.receive("cup", 10)
    preview = review(staff, action, sku="cup", quantity="2", **fields)
    assert f"60 → {level}" in text(preview)
    staff.follow(staff.confirm(preview))
    staff.follow(staff.confirm(preview))
    assert shop.stock().on_hand == level


def test_an_upload_with_other_headers_is_read_once_they_are_named(shop, staff):
    file = b"Artikel;Name;Menge\ncup;Tasse;4\n"
    assert "enter your own headers" in text(review(staff, "receive", file, delivery="D1"))
    preview = review(staff, "receive", file, delivery="D1", sku_column="Artikel", quantity_column="Menge")
    staff.follow(staff.confirm(preview))
    assert on_hand(shop) == (54, 10)


@pytest.mark.parametrize(
    ("lines", "note"),
    [
        (b"sku,qty\ncup,48\npot,\n", "This SKU has no quantity"),
        (b"Handle,SKU,On hand\na,cup,48\nb,pot,9\nc,pot,9\n", "This SKU is in several rows"),
    ],
)
def test_a_count_names_and_skips_a_sku_whose_quantity_is_unclear(shop, staff, lines, note):
    preview = review(staff, "count", lines, packed_included="yes")
    assert f"pot {note}" in text(preview)
    assert "Skipped: pot." in staff.follow(staff.confirm(preview))
    assert on_hand(shop) == (48, 10)


def test_a_workbook_is_not_read_beyond_the_limit(staff):
    file = stock_exports.workbook([["sku", "qty"], *[["cup", 1]] * 1001, ["pot", 77]])
    with_damaged_last_row = stock_exports.edit_xml(file, b"<v>77</v>", b"<v>x</v>")
    assert "the limit is 1,000 lines" in text(review(staff, "receive", with_damaged_last_row, delivery="D1"))


def test_a_delivery_of_two_variations_is_added_to_their_parent(shop, staff):
    variations = {sku: Variation(parent_sku="cup", name="", options=sku) for sku in ("red", "blue")}
    shop.store.bundles.save_variations("main", variations, ())
    preview = review(staff, "receive", "red\t4\nblue\t4", delivery="D1", new_skus="on")
    assert text(preview).count("50 → 58") == 2
    staff.confirm(preview)
    assert on_hand(shop) == (58, 10)
