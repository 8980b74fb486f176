"""Test the Shopify adapter against the fake Shopify."""

import json
from contextlib import ExitStack, closing, suppress
from datetime import timedelta

import pytest
from hypothesis import HealthCheck, given, settings
from pydantic import SecretStr

from orderwright import Refusal
from orderwright.application.connectors.imports.order_conversion import ImportOptions, convert
from orderwright.application.connectors.shops.api import ParcelReport
from orderwright.application.connectors.shops.conversion import to_submission
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.files.secret_files import FileText
from orderwright.domain.errors import (
    Misconfigured,
    OutcomeUnknown,
    Poison,
    RateLimited,
    Transient,
    Unavailable,
    UndecodableMessage,
)
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.shopify import client
from orderwright.infrastructure.shops.shopify.platform import SHOPIFY
from tests.kit.imports.exports import DAMAGE, damaged
from tests.kit.servers.shopify import FakeShopify, nodes
from tests.kit.servers.shopify.store import STORE, WAREHOUSE


@pytest.fixture
def fake():
    with closing(FakeShopify()) as shop:
        for sku in ("CUP", "TEA"):
            shop.add_product(sku, stock=10_000)
        shop.add_product("EBOOK", stock=None, virtual=True)
        yield shop


@pytest.fixture
def connect(fake):
    with ExitStack() as stack:
        yield lambda sleep=fake.advance, **changes: SHOPIFY.build(
            ShopContext("main", ShopSettings(**fake.settings() | changes), stack, sleep)
        )


def read(api, order):
    return api.read([order])[order]


def parcel(order, tracking="T1", **units):
    by_id = {line.id: units[line.sku] for line in order.lines if line.sku in units}
    return ParcelReport(number=1, units=by_id, tracking=tracking, carrier="DHL", tracking_url="")


def listed(pages):
    return [order for page in pages for order in page.orders]


def replace_transactions(monkeypatch, status, transactions):
    def with_transactions(*arguments):
        node = original(*arguments)
        fields = ("kind", "status", "formattedGateway")
        changes = [dict(zip(fields, text.split(maxsplit=2), strict=True)) for text in transactions]
        for change in changes:
            change["gateway"] = change["formattedGateway"].lower().replace(" ", "_")
            change["manualPaymentGateway"] = change["gateway"] not in {"klarna", "paypal"}
        listed = [node["transactions"][0] | change for change in changes]
        return node | {"displayFinancialStatus": status, "transactions": listed}

    original = nodes.order_node
    monkeypatch.setattr(nodes, "order_node", with_transactions)


def refund_without_restocking(fake, order):
    fake.refund(order, amount=fake.orders[order].total)
    for line in fake.orders[order].lines.values():
        line.removed = line.quantity


def test_an_order_is_read_shipped_in_parcels_and_refunded(fake, connect):
    fake.fulfills_virtual_lines = True
    api, order_id = connect(), fake.checkout({"CUP": 3, "TEA": 1, "EBOOK": 1})
    fake.orders[order_id].lines["TEA"].sku = ""
    order = read(api, order_id)
    converted = convert(order.exported, ImportOptions()).order
    assert (converted["order_id"], converted["shop_order_id"], converted["total"]) == ("#1001", order_id, 5490)
    assert [(line.id, line.sku) for line in order.lines] == [(n["line_id"], n["sku"]) for n in converted["lines"][:2]]
    assert (order.status, order.currency, order.received, order.shipments) == ("open", "EUR", 5490, [])
    assert order.reserved == {"CUP": 3, "TEA": 1}

    api.report(order, parcel(order, CUP=1), notify=True)
    fake.refund(order_id, {"TEA": 1})
    fake.refund(order_id, amount=100)
    fake.refund_pending(order_id, amount=7)
    order = read(api, order_id)
    assert (order.status, order.reserved, order.refunded, order.itemized) == ("open", {"CUP": 2}, 1100, 1000)
    assert [(s.tracking, s.carrier, s.units) for s in order.shipments] == [("T1", "DHL", {order.lines[0].id: 1})]
    for units in ({"CUP": 3}, {"TEA": 1}, {}):
        with pytest.raises(Poison, match="not open for fulfillment"):
            api.report(order, parcel(order, **units), notify=False)

    fake.fault = lambda _: "drop_reply"
    with pytest.raises(OutcomeUnknown):
        api.report(order, parcel(order, "", CUP=2), notify=False)
    fake.fault = lambda _: ""
    with pytest.raises(Poison, match="unfulfillable status"):
        api.report(order, parcel(order, CUP=2), notify=False)
    fake.refund(order_id, {"CUP": 2})
    order = read(api, order_id)
    assert (order.status, order.reserved, [line.quantity for line in order.lines]) == ("completed", {}, [3, 0])
    assert (fake.reports(order_id), fake.shipping_emails(order_id)) == ([("T1", {"CUP": 1}), ("", {"CUP": 2})], 1)


def test_each_situation_in_the_shop_has_its_status(fake, connect):
    def change(**values):
        return lambda order: vars(fake.orders[order]).update(values)

    def assign(**values):
        return lambda order: vars(fake.orders[order].parts[0]).update(values)

    def move(sku):
        return lambda order: fake.move(order, sku)

    def add(order):
        fake.set_quantity(order, "CUP", 2)

    authorize = change(received=0, authorized=2490)
    cases = [  # the actions, the status (with "!" if it needs attention) and the reserved units
        ([authorize], "open", 2),
        ([change(received=1000, authorized=1490)], "open", 2),
        ([lambda order: fake.set_quantity(order, "CUP", 0)], "open", 1),
        ([change(received=0)], "unpaid", 2),
        ([add], "unpaid", 3),
        ([authorize, add], "unpaid", 3),
        ([change(routed_at=fake.now + timedelta(days=1))], "blocked", 0),
        ([fake.hold], "blocked", 2),
        ([assign(status="SCHEDULED")], "blocked", 0),
        ([assign(status="INCOMPLETE")], "blocked!", 0),
        ([move("CUP")], "open", 1),
        ([move("CUP"), add, fake.pay], "blocked!", 2),
        ([lambda order: fake.refund(order, amount=2490)], "blocked!", 2),
        ([change(test=True)], "ignored", 2),
        ([move("CUP"), move("TEA")], "ignored", 0),
        ([move("CUP"), move("TEA"), fake.ship], "ignored", 0),
        ([assign(method="RETAIL"), fake.ship], "ignored", 0),
        ([fake.ship], "completed", 0),
        ([fake.ship, lambda order: fake.refund(order, {"CUP": 1, "TEA": 1}, amount=490)], "completed", 0),
        ([lambda order: fake.refund(order, {"CUP": 1, "TEA": 1}, amount=490)], "refunded", 0),
        ([lambda order: refund_without_restocking(fake, order)], "refunded", 2),
        ([fake.cancel], "cancelled", 0),
    ]
    ids = [fake.checkout({"CUP": 1, "TEA": 1}) for _ in cases]
    for order, (actions, _, _) in zip(ids, cases, strict=True):
        for action in actions:
            action(order)
    orders = connect().read(ids).values()
    found = [(order.status + "!" * order.needs_attention, sum(order.reserved.values())) for order in orders]
    assert found == [case[1:] for case in cases]
    pending, added = connect(include_unpaid=True).read(ids[3:5]).values()
    assert (pending.status, pending.collected, added.status, added.collected) == ("open", False, "unpaid", True)
    assert {order.id for order in orders if order.reserved} <= set(listed(connect().open_orders()))
    assert ids[-1] not in listed(connect().open_orders())


def test_a_large_order_is_read_completely_even_if_it_changes_between_pages(fake, connect):
    skus = [f"S{n}" for n in range(210)]
    for sku in skus:
        fake.add_product(sku, stock=5)
    api, order_id = connect(), fake.checkout(dict.fromkeys(skus, 2))
    for sku in skus[:3]:
        fake.move(order_id, sku, WAREHOUSE)
    order = read(api, order_id)
    assert len(convert(order.exported, ImportOptions()).order["lines"]) == 210
    api.report(order, parcel(order, **dict.fromkeys(skus, 1)), notify=False)

    def ship_once(request):
        if b"on FulfillmentOrder" in request.body and fake.state(order_id) == "open":
            fake.ship(order_id)
        return ""

    fake.fault = ship_once
    order = read(api, order_id)
    assert (order.status, [len(shipment.units) for shipment in order.shipments]) == ("completed", [210, 210])
    assert ({line.quantity for line in order.lines}, fake.throttled) == ({2}, 0)


def test_a_backlog_is_listed_past_the_paging_limit_and_read_within_the_rate_limit(fake, connect, monkeypatch):
    monkeypatch.setattr(nodes, "MAX_PAGED_OBJECTS", 500)
    monkeypatch.setattr(client, "MAX_PAGED_OBJECTS", 500)
    api, since, ids = connect(), fake.now, []
    for _ in range(600):
        ids.append(fake.checkout({"CUP": 1, "TEA": 1}))
        fake.advance(0.5)
    pages = api.changes(since)
    first = next(pages)
    assert timedelta(0) <= fake.now - first.now < timedelta(seconds=30)
    fake.change_address(ids[0], "Torstraße 2")
    assert set(listed(pages)) >= {ids[0], *ids[250:]}
    assert list(first.orders) == ids[:250]
    points, requests = fake.points, fake.request_count
    assert list(api.read(ids[:100])) == ids[:100]
    assert (fake.throttled, fake.points - points < 8000, fake.request_count - requests <= 18) == (0, True, True)
    with pytest.raises(RateLimited):
        connect(sleep=lambda _: None).read(ids[:100])


def test_new_deleted_and_old_orders_can_be_invisible(fake, connect):
    api, since, fake.index_lag_s = connect(), fake.now, 60
    kept, deleted = fake.checkout({"CUP": 1}), fake.checkout({"CUP": 1}, paid=False)
    fake.delete(deleted)
    assert [page.orders for page in api.changes(since)] == [{}, {}]
    fake.advance(61 * 86_400)  # the token expires too
    assert (listed(api.changes(since)), list(api.read([kept, deleted, "#1001"]))) == ([kept], [kept])
    fake.scopes.remove("read_all_orders")
    assert (api.read([kept]), len(fake.tokens)) == ({}, 2)


def test_stock_is_compared_and_set_item_by_item(fake, connect, monkeypatch):
    monkeypatch.setattr(client, "MAX_PAGED_OBJECTS", 150)
    for n in range(160):
        fake.add_product(f"S{n}", stock=n or None)
    fake.variants["S2"].status = "DRAFT"
    api, order = connect(), fake.checkout({"CUP": 2, "TEA": 1})
    products = {product.sku: product for product in api.products()}
    assert (len(products), products["CUP"].quantity, products["S0"].quantity) == (161, 10_000, None)
    fake.refund(order, {"CUP": 1})
    fake.ship(order)
    fake.checkout({"S5": 2})
    del fake.variants["S1"]
    results = api.set_stock([(products[sku], 9) for sku in ("CUP", "S0", "S1", "S5")])
    assert [r if isinstance(r, str) else type(r) for r in results] == ["changed", Poison, Poison, "written"]
    assert (fake.available("CUP"), fake.available("S5")) == (9999, 7)


def test_one_invalid_node_does_not_stop_a_listing(fake, connect):
    def execute(query, variables):
        response = FakeShopify.execute(fake, query, variables)
        for name in response["data"].keys() & {"orders", "productVariants"}:
            response["data"][name]["nodes"][0] = None
        return response

    api = connect()
    since = fake.now - timedelta(seconds=1)
    orders = {fake.checkout({"CUP": 1}) for _ in range(2)}
    fake.execute = execute
    assert set(listed(api.changes(since))) == orders  # the first through its fulfillment order
    assert [product.sku for product in api.products()] == ["TEA"]


def test_the_fake_enforces_the_rules_that_the_schema_cannot(fake):
    item = 'inventoryItemId: "1", locationId: "1", quantity: 1'
    stock = 'mutation {{ inventorySetQuantities(input: {{name: "on_hand", reason: "correction", quantities: [{{{}}}]}})'
    result = "{ userErrors { code } } }"
    for query, error in {
        f"{stock.format(item + ', changeFromQuantity: 0')} {result}": "@idempotent",
        f'{stock.format(item)} @idempotent(key: "k") {result}': "changeFromQuantity",
        '{ orders(first: 1, query: "updated_at:>2026-01-01") { nodes { id } } }': "filter",
        "{ orders(first: 251) { nodes { id } } }": "250",
        "{ orders(first: 250) { nodes { lineItems(first: 9) { nodes { id } } } } }": "cost",
        "{ orders(first: 1) { nodes { totalPrice } } }": "deprecated",
        "{ orders(first: 1) { nodes { missing } } }": "Cannot query",
    }.items():
        assert error in fake.execute(query)["errors"][0]["message"]


def test_check_names_what_to_fix(fake, connect):
    def problems(**changes):
        return {f"{f.state} {f.check}": f.why for f in connect(**changes).check() if f.state != "ok"}

    assert list(problems()) == ["warn customer addresses"]
    order = fake.checkout({"CUP": 1})
    fake.locations[STORE] = "Store"
    assert problems(location="warehouse") == problems(location=str(STORE)) == {}
    with pytest.raises(Misconfigured, match=r"'Warehouse' \(61\), 'Store' \(62\)"):
        connect().read([order])
    assert "check the shop's url, key and secret" in problems(secret="wrong")["fail credentials"]
    fake.scopes -= {"write_inventory", "read_all_orders"}
    fake.customer_data, fake.version = False, "2027-01"
    found = problems(publish_stock=True)
    assert list(found) == ["fail scopes", "warn scopes", "warn API version", "fail location", "fail customer addresses"]
    assert found["fail scopes"] == "the app lacks read_inventory, write_inventory"
    with pytest.raises(Transient, match="not approved"):
        connect(location="Warehouse").read([order])
    for changes in ({"key": None}, {"token": "t"}, {"url": fake.url + "/admin"}):
        with pytest.raises(Misconfigured):
            connect(**changes)


def test_a_token_file_is_read_again_and_a_failed_grant_sends_nothing(fake, connect, tmp_path):
    (path := tmp_path / "token").write_text("revoked-token")
    api = connect(key=None, token=SecretStr(FileText.read(path)))
    with pytest.raises(Transient, match="rejected the access token") as error:
        api.read([])
    assert "revoked-token" not in str(error.value)
    path.write_text("new-token")
    fake.tokens["new-token"] = fake.now + timedelta(days=1)
    assert api.read([]) == {}
    for fault in ("refuse", "drop_reply"):
        fake.fault = lambda _, fault=fault: fault
        with pytest.raises(Unavailable, match="no access token"):
            connect().read([])


def test_a_webhook_is_verified_and_names_its_order(fake):
    order = fake.checkout({"CUP": 1})
    [(headers, body)] = fake.webhooks
    secrets = SHOPIFY.webhook_secrets(ShopSettings(**fake.settings(), webhook_secret="other"))
    SHOPIFY.verify({name.lower(): value for name, value in headers.items()}[SHOPIFY.signature_header], body, secrets)
    assert (SHOPIFY.order_in_webhook(body), secrets[1]) == (order, "other")
    for payload, expected in (
        ({"id": 1, "order_id": 7, "admin_graphql_api_id": "gid://shopify/Refund/1"}, "7"),
        ({"order_edit": {"id": 1, "order_id": 7}}, "7"),
        ({"id": 7}, "7"),
        ({"id": 1, "admin_graphql_api_id": "gid://shopify/Product/1"}, ""),
        ({"fulfillment_order": {"id": "gid://shopify/FulfillmentOrder/1"}}, "gid://shopify/FulfillmentOrder/1"),
        (
            {"original_fulfillment_order": {"id": "gid://shopify/FulfillmentOrder/2"}},
            "gid://shopify/FulfillmentOrder/2",
        ),
    ):
        assert SHOPIFY.order_in_webhook(json.dumps(payload).encode()) == expected
    with pytest.raises(UndecodableMessage):
        SHOPIFY.order_in_webhook(b"[]")


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(damage=DAMAGE)
def test_a_damaged_response_raises_only_the_documented_errors(fake, connect, damage):
    def execute(query, variables):
        response = FakeShopify.execute(fake, query, variables)
        return damaged(response, *damage) if "nodes(ids" in query else response

    api, order_id = connect(), fake.checkout({"CUP": 2})
    fake.refund(order_id, {"CUP": 1})
    fake.advance(60)
    fake.execute = execute
    with suppress(Transient, Poison, Refusal):
        for order in api.read([order_id]).values():
            assert order.id == order_id
            convert(order.exported, ImportOptions())


def test_an_error_of_a_connected_shop_recommends_no_option_of_a_file_import(fake, connect):
    api, order_id = connect(), fake.checkout({"CUP": 1})
    fake.orders[order_id].lines["CUP"].sku = "C" * 70
    with pytest.raises(Refusal, match="shorten it in the shop$"):
        to_submission(read(api, order_id), ImportOptions())


def test_orders_that_together_exceed_the_response_limit_are_read_in_parts(fake, connect):
    orders = [fake.checkout({"CUP": 1}, street="x" * 300_000) for _ in range(5)]
    assert list(connect().read(orders)) == orders


@pytest.mark.parametrize(
    ("status", "transactions", "expected"),
    [
        ("PAID", ["SALE FAILURE Klarna", "SALE PENDING Bank Deposit", "SALE SUCCESS PayPal"], "PayPal"),
        ("PAID", ["AUTHORIZATION SUCCESS Klarna", "VOID SUCCESS Klarna", "SALE SUCCESS PayPal"], "PayPal"),
        ("PAID", ["SALE SUCCESS PayPal", "SALE SUCCESS Gift Card", "REFUND SUCCESS Cash"], "Gift Card + PayPal"),
        ("AUTHORIZED", ["SALE PENDING Bank Deposit", "AUTHORIZATION SUCCESS Klarna"], "Klarna"),
        ("PARTIALLY_PAID", ["SALE PENDING Bank Deposit", "SALE SUCCESS Gift Card"], "Bank Deposit + Gift Card"),
        ("PAID", [], ""),
    ],
)
def test_the_payment_method_omits_abandoned_attempts(fake, connect, monkeypatch, status, transactions, expected):
    replace_transactions(monkeypatch, status, transactions)
    assert read(connect(), fake.checkout({"CUP": 1})).payment_method == expected


@pytest.mark.parametrize(
    ("transactions", "expected"),
    [
        (["SALE FAILURE Klarna", "SALE PENDING Bank Deposit", "SALE SUCCESS Bank Deposit"], True),
        (["SALE SUCCESS Manual", "SALE SUCCESS PayPal"], False),
        (["SALE SUCCESS Manual", "AUTHORIZATION SUCCESS Klarna"], False),
        (["SALE SUCCESS Manual", "SALE SUCCESS Gift Card"], False),
        (["SALE SUCCESS Shopify Store Credit"], False),
        (["SALE PENDING Bank Deposit"], False),
        ([], False),
    ],
)
def test_an_order_is_paid_manually_if_staff_entered_every_payment(fake, connect, monkeypatch, transactions, expected):
    replace_transactions(monkeypatch, "PAID", transactions)
    assert read(connect(), fake.checkout({"CUP": 1})).is_paid_manually == expected


def test_a_payment_is_manual_only_if_the_reply_says_so(fake, connect):
    def without_field(*arguments, **options):
        reply = json.dumps(execute(*arguments, **options))
        return json.loads(reply.replace("manualPaymentGateway", "unknownField"))

    api = connect()
    card = fake.checkout({"CUP": 1})
    captured = fake.checkout_authorized({"CUP": 1})
    transfer = fake.checkout({"CUP": 1}, paid=False)
    fake.pay(captured)
    fake.pay(transfer)
    assert [read(api, order).is_paid_manually for order in (card, captured, transfer)] == [False, False, True]
    execute = fake.execute
    fake.execute = without_field
    assert not read(api, transfer).is_paid_manually


@pytest.mark.parametrize(
    ("status", "transactions", "expected"),
    [
        ("PENDING", [], True),
        ("PENDING", ["SALE PENDING Bank Deposit"], False),
        ("PENDING", ["SALE FAILURE Klarna"], False),
        ("PAID", [], False),
    ],
)
def test_a_pending_order_without_transactions_is_due_later(fake, connect, monkeypatch, status, transactions, expected):
    replace_transactions(monkeypatch, status, transactions)
    order = fake.checkout({"CUP": 1}, paid=False)
    api = connect(pay_later_methods=["Payment due later"])
    assert ("Payment due later" in api.payment_methods()) == expected
    assert read(api, order).pays_later == expected


@pytest.mark.parametrize(("include_unpaid", "status"), [(False, "unpaid"), (True, "open")])
def test_a_payment_due_later_has_no_effect_unless_the_settings_name_it(fake, connect, include_unpaid, status):
    order = read(connect(include_unpaid=include_unpaid), fake.checkout({"CUP": 1}, paid=False, method="due_later"))
    assert (order.status, order.pays_later, order.payment_method) == (status, False, "")
