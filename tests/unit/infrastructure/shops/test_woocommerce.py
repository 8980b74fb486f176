"""The WooCommerce adapter, against the fake shop and recorded replies."""

import json
import ssl
from contextlib import ExitStack, suppress
from copy import deepcopy
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import SecretStr

from orderwright.application.connectors.imports.value_parsers import JsonObject
from orderwright.application.connectors.shops.api import ParcelReport
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.files.secret_files import FileText
from orderwright.application.support.webhook_signatures import InvalidSignature
from orderwright.domain.errors import (
    CommandRefused,
    Incident,
    OutcomeUnknown,
    Poison,
    RateLimited,
    Transient,
    Unavailable,
    UndecodableMessage,
)
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.woocommerce.catalog import product_key
from orderwright.infrastructure.shops.woocommerce.client import Client, decode
from orderwright.infrastructure.shops.woocommerce.platform import WOOCOMMERCE
from orderwright.infrastructure.shops.woocommerce.snapshots import snapshot
from tests.kit.servers.scripted_server import respond_with, scripted_server
from tests.kit.servers.woocommerce import COMPLETED_EMAIL, HPOS, MANAGE_STOCK, RECORDINGS, FakeWooCommerce

SETTINGS = ShopSettings(platform="woocommerce", url="https://shop.example")


@pytest.fixture
def woo():
    fake = FakeWooCommerce()
    fake.add_product("CUP", stock=1000)
    yield fake
    fake.close()


@pytest.fixture
def connect(woo):
    with ExitStack() as stack:
        yield lambda **changes: WOOCOMMERCE.build(ShopContext("main", ShopSettings(**woo.settings() | changes), stack))


def read(api, order):
    return api.read([order])[order]


def on_request(woo, text, action):
    """Run `action` before the next request whose target contains `text`. It may return a fault."""

    def fault(request):
        if text not in request.target:
            return ""
        woo.fault = lambda _request: ""
        return action() or ""

    woo.fault = fault


def test_changes_hide_no_order_when_pages_shift_within_one_second(woo, connect):
    earlier = woo.checkout({"CUP": 1})
    woo.advance(1)
    since, orders = woo.now, []
    for count in (350, *[1] * 120):
        orders += [woo.checkout({"CUP": 1}) for _ in range(count)]
        woo.advance(1)
    woo.delete(orders[-1])
    woo.advance(5)
    on_request(woo, "offset=198", lambda: [woo.cancel(order) for order in orders[:120]] and None)

    pages = list(connect().changes(since))

    assert {order for page in pages for order in page.orders} == set(orders)
    times = [at for page in pages for at in page.orders.values()]
    assert times == sorted(times)
    assert all(timedelta(0) <= woo.now - page.now < timedelta(seconds=30) for page in pages)
    assert [page.orders for page in connect().changes(woo.now + timedelta(seconds=1))] == [{}]
    assert {order for page in connect().open_orders() for order in page.orders} == {earlier, *orders[120:-1]}


def test_changes_hide_no_order_when_the_shop_sorts_by_a_local_time_that_repeats(woo, connect):
    since, orders = woo.now, set()
    for index in range(240):
        orders.add(order := woo.checkout({"CUP": 1}))
        woo.orders[int(order)]["date_modified"] = f"{index % 120:03}"
        woo.advance(30)

    assert {order for page in connect().changes(since) for order in page.orders} == orders


def test_each_status_says_whether_the_order_may_ship_and_was_paid(woo, connect):
    woo.statuses |= {"packing", "review", "delivered", "partial-shipped"}
    api = connect(ship_statuses=["processing", "packing"])
    for name, paid, expected in [
        ("packing", True, ("open", True, 2)),
        ("on-hold", False, ("unpaid", False, 2)),
        ("failed", False, ("unpaid", False, 2)),
        ("pending", False, ("unpaid", False, None)),
        ("review", True, ("unpaid", True, 2)),
        ("checkout-draft", False, ("ignored", False, 2)),
        ("delivered", True, ("completed", True, 2)),
        ("partial-shipped", True, ("blocked", True, 2)),
        ("cancelled", True, ("cancelled", True, None)),
        ("cancelled", False, ("cancelled", False, None)),
        ("refunded", True, ("refunded", True, 2)),
        ("trash", True, ("trashed", True, 2)),
    ]:
        woo.set_status(order := woo.checkout({"CUP": 2}, paid=paid), name)
        found = read(api, order)
        assert (found.status, found.collected, found.reserved.get("CUP")) == expected, name
        assert name != "review" or "'review'" in found.reason

    order = woo.checkout({"CUP": 1}, method="cod")
    blocked, included = read(api, order), read(connect(include_unpaid=True), order)
    assert (blocked.status, blocked.needs_attention, "include_unpaid" in blocked.reason) == ("blocked", True, True)
    assert (included.status, included.collected) == ("open", False)
    woo.orders[int(order)]["meta_data"] = [{"key": "_wcpay_mode", "value": "test"}]
    assert read(api, order).status == "ignored"
    assert api.read(["999999", "../products"]) == {}


def test_a_recorded_order_has_its_refunds_and_deducted_stock():
    order = RECORDINGS["order-partially-refunded"]
    kinds = {product_key(JsonObject(line)): "physical" for line in order["line_items"]}
    refunds = [JsonObject(RECORDINGS["refund-partial"]), JsonObject({"amount": "1.00"})]

    found = snapshot(order, SETTINGS, kinds, lambda _name: refunds)

    assert [(line.quantity, line.refunded) for line in found.lines] == [(3, 1), (1, 0), (2, 0), (7, 0)]
    assert (found.refunded, found.itemized, found.exported.amounts().total) == (996, 896, 12018)
    assert found.reserved == {"CUP-BLUE": 2, "SHIRT-S": 1, "SHIRT": 2, "TEA-500": 7}
    assert found.updated_at.isoformat() == "2026-12-25T18:54:23+00:00"


@pytest.mark.parametrize("is_recent_version", [True, False])
def test_lines_are_checked_against_the_catalog(woo, connect, is_recent_version):
    woo.lists_all_variations, api = is_recent_version, connect()
    woo.add_product("BOOK", stock=None, virtual=True)
    shirt = woo.add_product("SHIRT", stock=50)
    small, medium = woo.add_product("SHIRT-S", stock=5, parent=shirt), woo.add_product("", stock=None, parent=shirt)
    mixed, unnamed = woo.checkout({"BOOK": 1, "SHIRT-S": 2}), woo.checkout({"": 1})

    found = read(api, mixed)
    assert [line.digital for line in found.exported.amounts().lines] == [True, False]
    assert [line.sku for line in found.lines] == ["SHIRT-S"]
    assert [(each.sku, each.quantity) for each in api.products()] == [("CUP", 1000), ("SHIRT-S", 3), ("", None)]
    with pytest.raises(CommandRefused, match="its own SKU"):
        read(api, unnamed).exported.amounts()

    woo.products[medium]["sku"] = "SHIRT-M"
    assert read(api, unnamed).exported.amounts().lines[0].sku == "SHIRT-M"
    del woo.products[small]
    with pytest.raises(CommandRefused, match="deleted"):
        read(api, mixed).exported.amounts()


def test_new_orders_are_read_in_few_requests_and_an_oversized_one_blocks_no_other(woo, connect):
    api, orders = connect(), [woo.checkout({"CUP": 1}) for _ in range(100)]
    assert (len(api.read(orders)), woo.request_count) == (100, 3)  # the orders, their products and the unit of weight

    woo.orders[int(orders[0])]["customer_note"] = "x" * 2**20
    found = api.read(orders[:4])

    assert [each.status for each in found.values()] == ["blocked", "open", "open", "open"]
    with pytest.raises(CommandRefused, match="1 MiB"):
        found[orders[0]].exported.amounts()


@pytest.mark.parametrize("fault", ["drop_request", "drop_reply", "delay"])
@pytest.mark.parametrize("target", ["?", "/notes"])
def test_a_report_is_found_exactly_when_it_took_effect(woo, connect, target, fault):
    api, order = connect(), woo.checkout({"CUP": 3})
    before = read(api, order)
    units, tracking = {before.lines[0].id: 2}, '1Z/"<b>\\ü'
    parcel = ParcelReport(
        number=4,
        units=units,
        tracking=tracking,
        carrier="A&B",
        tracking_url="https://t.example/1",
        goods=[(2, "<b>Cup")],
    )
    on_request(woo, f"/orders/{order}{target}", lambda: fault)
    with pytest.raises(OutcomeUnknown):
        api.report(before, parcel, notify=True)
    woo.finish_delayed()

    if not (after := read(api, order)).shipments:
        api.report(after, parcel, notify=True)

    [found] = read(api, order).shipments
    assert (found.parcel, found.units, found.tracking, found.carrier) == (4, units, tracking, "A&B")
    assert (woo.reports(order), woo.shipping_emails(order)) == ([(tracking, {"CUP": 2})], 1)
    assert "<b>" not in woo.notes[int(order)][0]["note"]


def test_shipments_that_staff_record_are_read(woo, connect):
    order = woo.checkout({"CUP": 3})
    woo.ship_part(order, {"CUP": 1}, "F1")
    woo.ship(order, "T2")

    found = read(connect(), order)

    assert [(each.tracking, each.units) for each in found.shipments] == [("F1", {found.lines[0].id: 1}), ("T2", {})]


@pytest.mark.parametrize("status", ["cancelled", "refunded", "trash", "on-hold"])
def test_completion_keeps_a_status_that_staff_set_meanwhile(woo, connect, status):
    api = connect()
    early, late, failing, unchanged = api.read([woo.checkout({"CUP": 1}) for _ in range(4)]).values()
    woo.set_status(early.id, status)
    api.complete(early)
    on_request(woo, "/batch", lambda: woo.set_status(late.id, status))
    api.complete(late)
    api.complete(unchanged)

    assert [woo.orders[int(order.id)]["status"] for order in (early, late, unchanged)] == [status, status, "completed"]
    assert woo.shipping_emails(early.id) == 0

    on_request(woo, "/batch", lambda: woo.set_status(failing.id, status) or on_request(woo, "?", lambda: "refuse"))
    with pytest.raises(Incident, match="set it again"):
        api.complete(failing)


def test_stock_is_written_only_where_it_is_unchanged_and_counted(woo, connect):
    shirt = woo.add_product("SHIRT", stock=50)
    for sku, stock, parent in [("TEA", 5, 0), ("GONE", 5, 0), ("SHIRT-S", 5, shirt), ("SHIRT-M", None, shirt)]:
        woo.add_product(sku, stock=stock, parent=parent)
    api = connect()
    products = list(api.products())
    woo.checkout({"TEA": 1})
    on_request(woo, "/batch", lambda: woo.products.pop(products[2].raw.id) and None)

    results = api.set_stock([(product, 7) for product in products])

    assert [Poison if isinstance(each, Poison) else each for each in results] == [
        *("written", "changed", Poison, "written", Poison)
    ]
    assert [woo.available(sku) for sku in ("CUP", "TEA", "SHIRT-S", "SHIRT-M")] == [7, 4, 7, 50]
    on_request(woo, "/batch", lambda: woo.options.update({MANAGE_STOCK: "no"}))
    assert "ignored" in str(api.set_stock([(next(api.products()), 8)])[0])


def test_the_check_names_each_problem(woo, connect):
    def problems(**changes):
        return {each.check: f"{each.why} {each.fix}" for each in connect(**changes).check() if each.state != "ok"}

    assert problems(publish_stock=True) == {}
    assert "Permalinks" in problems(url=f"{woo.url}/blog")["connection"]
    assert "turn it off" in problems(emails="orderwright")["emails"]
    assert "hunter2" not in problems(secret="hunter2")["connection"]
    woo.payment_methods.add("cod")
    assert "set include_unpaid = true" in problems()["cash on delivery"]
    assert problems(include_unpaid=True) == {}
    woo.payment_methods.remove("cod")
    woo.can_write, woo.hooks[0]["status"] = False, "disabled"
    woo.options |= {COMPLETED_EMAIL: "no", MANAGE_STOCK: "no", HPOS: "no"}
    assert set(problems(publish_stock=True, ship_statuses=["packed"])) == {
        *("write permission", "order statuses", "order storage", "emails", "stock management", "webhooks")
    }


@pytest.mark.parametrize("keys_in_url", [False, True])
def test_https_uses_the_current_secret_from_a_file(woo, connect, certificates, tmp_path, monkeypatch, keys_in_url):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificates.server())
    woo.use_tls(context)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificates.ca))
    (path := tmp_path / "secret").write_text("cs_old")
    api, targets = connect(secret=SecretStr(FileText.read(path)), keys_in_url=keys_in_url), []
    woo.fault = lambda request: targets.append(request.target) or ""
    with pytest.raises(Transient, match="check key and secret"):
        list(api.products())

    path.write_text(woo.secret)

    assert len(list(api.products())) == 1
    assert (woo.secret in targets[-1]) == keys_in_url


def test_replies_of_misconfigured_shops_are_read_or_explained():
    warning, error = b"<b>Warning</b>: Undefined key [0] in a.php<br />\n", b'{"code":"x","message":"a@example.com"'
    for prefix in (b"\xef\xbb\xbf", warning):
        assert decode(HttpResponse(status=200, headers={}, body=prefix + b'[{"id":1}]<!-- 2 ms -->')) == [{"id": 1}]
        assert decode(HttpResponse(status=200, headers={}, body=prefix + b"[]")) == []
    for status, headers, body, expected, text in [
        (200, {}, warning + error + b',"data":{"status":400}}', Poison, r"400 \(x\)"),
        (200, {}, error + b"}", OutcomeUnknown, "500"),
        (200, {}, b'<html><script>[{"id":1}]</script>', OutcomeUnknown, "Permalinks"),
        (200, {}, b'[{"id":1,"refunds":[]', OutcomeUnknown, "not JSON"),
        (403, {}, b"<h1>Forbidden</h1>", Transient, "firewall"),
        (301, {"location": "https://b.example/wp-json/?consumer_secret=a@"}, b"", Transient, "'https://b.example'"),
        (503, {"retry-after": "600"}, b"<h1>Maintenance</h1>", Unavailable, "503"),
        (429, {"retry-after": "7"}, b"", RateLimited, "429"),
    ]:
        with pytest.raises(expected, match=text) as raised:
            decode(HttpResponse(status=status, headers=headers, body=body))
        assert "a@" not in str(raised.value)
    assert raised.value.retry_after_s == 7


@pytest.mark.parametrize("body", [[], [{"id": 1, "note": "<p>[]</p>"}], {"id": 1}])
def test_html_before_or_after_the_json_is_skipped(body):
    notice = "<br />\n<b>Deprecated</b>:  Use of $rows[] or <b>[]</b> in <b>plugin.php</b> on line <b>10</b><br />\n"
    extras = ["", notice, '<script>var a = {"id": 2};</script>', '<!-- {"cached": true} -->', "\nNotice: old call\n"]
    for before in extras:
        for after in extras:
            assert (
                decode(HttpResponse(status=200, headers={}, body=(before + json.dumps(body) + after).encode())) == body
            )


def test_large_products_are_listed_and_written(woo, connect):
    for number in range(30):
        product = woo.products[woo.add_product(f"P{number}", stock=1)]
        product |= {"name": "n" * 60_000, "description": "d" * 60_000}
    api = connect()

    products = list(api.products())

    assert [each.sku for each in products] == ["CUP", *(f"P{number}" for number in range(30))]
    assert api.set_stock([(product, 7) for product in products]) == ["written"] * 31


@pytest.mark.parametrize("junk", [None, False, {"code": "x"}])
def test_a_damaged_entry_in_a_list_hides_no_other(woo, connect, junk):
    since, orders, respond = woo.now, {woo.checkout({"CUP": 1}) for _ in range(2)}, woo.respond

    def with_junk(request):
        status, headers, body = respond(request)
        return status, headers, json.dumps([junk, *json.loads(body)]).encode()

    woo.respond, api = with_junk, connect()

    assert {order for page in api.changes(since) for order in page.orders} == orders
    assert api.read(list(orders)).keys() == orders
    assert [each.sku for each in api.products()] == ["CUP"]


def test_a_reply_without_a_length_is_accepted_only_if_it_is_complete(woo):
    def list_orders(body):
        with scripted_server(respond_with(b"HTTP/1.1 200 OK\r\n\r\n" + body)) as server, ExitStack() as stack:
            settings = ShopSettings(**woo.settings() | {"url": server.url})
            return Client(ShopContext("main", settings, stack)).page("/orders").items

    body = b'[{"id":1,"refunds":[]},{"id":2,"line_items":[{"id":3}]}]'
    assert list_orders(body) == json.loads(body)
    for length in range(len(body)):
        with pytest.raises(OutcomeUnknown, match="not JSON"):
            list_orders(body[:length])


def test_webhooks_name_their_order_and_only_the_ping_needs_no_signature(woo):
    woo.delete(order := woo.checkout({"CUP": 1}))
    secrets = WOOCOMMERCE.webhook_secrets(ShopSettings(**woo.settings()))
    for headers, body in woo.webhooks:
        WOOCOMMERCE.verify(headers[WOOCOMMERCE.signature_header], body, secrets)
        assert WOOCOMMERCE.order_in_webhook(body) == order
    WOOCOMMERCE.verify("", b"webhook_id=1", secrets)
    with pytest.raises(InvalidSignature):
        WOOCOMMERCE.verify("", b"webhook_id=1&id=2", secrets)
    assert WOOCOMMERCE.order_in_webhook(json.dumps(RECORDINGS["product-tea-book"]).encode()) == ""


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(["id", "key", "value"]), inner),
    max_leaves=4,
)


def places(value):
    """Yield each container in a JSON value with each of its keys."""
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        yield value, key
        yield from places(value[key])


@given(st.data(), JSON, st.binary())
def test_any_damaged_value_gives_a_snapshot_or_a_known_error(data, junk, prefix):
    order = deepcopy(RECORDINGS["order-partially-refunded"])
    order["meta_data"] = [
        {"key": "_fulfillment_status", "value": "fulfilled"},
        {"key": "_wc_shipment_tracking_items", "value": [{"tracking_number": "1"}]},
    ]
    related = deepcopy({"refunds": [RECORDINGS["refund-partial"]], "fulfillments": [RECORDINGS["fulfillment"]]})
    targets = [*places(order), *places(related["refunds"][0]), *places(related["fulfillments"][0])]
    for index in data.draw(st.sets(st.integers(0, len(targets) - 1), min_size=1, max_size=20)):
        targets[index][0][targets[index][1]] = junk

    found = snapshot(order | {"id": 17}, SETTINGS, {}, lambda name: list(map(JsonObject, related[name])))

    assert all(0 <= line.refunded <= line.quantity for line in found.lines)
    body = prefix + json.dumps(junk).encode()
    with suppress(CommandRefused):
        found.exported.amounts()
    with suppress(Transient, Poison):
        decode(HttpResponse(status=200, headers={}, body=body))
    with suppress(UndecodableMessage):
        WOOCOMMERCE.order_in_webhook(body)


@pytest.mark.parametrize(
    ("title", "expected"),
    [
        ("Przelewy24", "Przelewy24"),
        ('<img src="https://shop.example/2026/logo@2x.png"> iDEAL &amp;\n<small>Wero</small>\0', "iDEAL & Wero"),
        ("Postbank", "Postbank"),
        ("x" * 300, "x" * 100),
        *((empty, "stripe") for empty in ("", None, "<img src='logo.png'/>")),
        *((personal, "stripe") for personal in ("Visa ending in 4242", "PayPal - a@example.com", "Account (POST)")),
    ],
)
def test_the_payment_method_is_plain_text_without_personal_data(woo, connect, title, expected):
    order = woo.checkout({"CUP": 1})
    woo.orders[int(order)]["payment_method_title"] = title
    woo.orders[int(order)]["billing"]["last_name"] = "Post"
    assert read(connect(), order).payment_method == expected
