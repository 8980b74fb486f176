"""Status codes, tokens, limits and errors of the HTTP API."""

import asyncio
import inspect
import json
import re
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright import AsyncClient, Client, commands
from orderwright.application.back_office.api.commands import operation_name
from orderwright.application.back_office.api.routes import OPERATIONS
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.back_office.api.submission import MAX_REQUEST_BYTES
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.api.app import RateLimit
from tests.kit.corpus import document
from tests.kit.waiting import await_that
from tests.kit.web.api_server import api_server

PRIVATE = "customer@example.com"


def test_every_public_command_has_an_operation():
    public = [kind for _, kind in inspect.getmembers(commands, inspect.isclass) if issubclass(kind, commands.Command)]
    assert set(map(operation_name, public)) - OPERATIONS.keys() == set(), (
        "add it to its feature in application/back_office/api/"
    )


def test_the_read_scope_finds_an_exact_customer_id_with_an_at_sign_but_no_email_address(api, module_database):
    reader = api.tokens.create("support", [Scope.READ], actor="test")
    for order_id, customer_id in (("by-id", PRIVATE), ("by-email", "C-77")):
        order = document(order_id=order_id, customer_id=customer_id, email=PRIVATE)
        assert api.send("POST", "/orders", json=order).status == 201
    with Runtime(Settings.model_validate({"database_url": module_database})) as runtime:
        projections = runtime.storage.projections()
        projections.install()
        with closing(projections.projector_without_leases()) as projector:
            await_that(lambda: not ((result := projector.advance()).more or result.held_back))
    found = api.send("GET", f"/orders?customer_id={PRIVATE}", token=reader).json()["items"]
    assert [(order["order_id"], order["customer"]) for order in found] == [("by-id", None)]
    with Client.connect(module_database, by="script") as client:
        client.list_orders(customer_id=PRIVATE)
    with psycopg.connect(module_database) as connection:
        logged = connection.execute("SELECT who FROM web_openings WHERE what = 'orders by e-mail address' ORDER BY id")
        assert logged.fetchall() == [("api:support",), ("script",)]


def test_the_read_scope_gets_no_typed_reason_of_a_stock_adjustment(api):
    reader = api.tokens.create("stock-report", [Scope.READ], actor="test")
    for action, body in (
        ("receive", {"quantity": 9, "delivery": "D-1"}),
        ("adjust", {"quantity": -1, "reason": "given to Jane Doe"}),
        ("count", {"quantity": 7, "confirm": True}),
    ):
        response = api.send("POST", f"/stock/GIFT/{action}", json={"warehouse": "MAIN", **body})
        assert response.status == 200, response.json()

    def reasons():
        items = api.send("GET", "/events?types=StockAdjusted", token=reader).json()["items"]
        return [item["event"]["reason"] for item in items if item["sku"] == "GIFT"]

    await_that(lambda: len(reasons()) == 2)
    assert reasons() == ["[redacted]", "count"]
    assert b"Jane" not in api.send("GET", "/stock/GIFT/history", token=reader).data
    assert api.send("GET", "/stock/GIFT/history?personal_data=true", token=reader).status == 403
    assert b"Jane" in api.send("GET", "/stock/GIFT/history?personal_data=true").data


def test_submit_distinguishes_new_repeated_and_conflicting_orders(api):
    order, submit = document(order_id="#2026/7"), partial(api.send, "POST", "/orders")
    key = {"Idempotency-Key": "k"}
    created = submit(json=order, headers=key)
    assert (created.status, created.headers["Location"]) == (201, "/api/v1/orders/%232026%2F7")
    assert api.send("GET", "/orders/%232026%2f7").json()["order_id"] == "#2026/7"
    assert submit(body=json.dumps(order, sort_keys=True, indent=2), headers=key).status == 200
    assert submit(json=order | {"note": "changed"}).status == 409
    assert submit(json=document(order_id="8"), headers=key).json()["type"].endswith(":idempotency-key-reused")
    assert api.send("GET", "/orders/8").status == 404


@pytest.mark.parametrize(
    ("method", "path", "options", "status"),
    [
        ("POST", "/orders", {"json": document(currency=PRIVATE)}, 422),
        ("POST", "/orders", {"body": PRIVATE}, 400),
        ("POST", "/orders", {"headers": {"Content-Length": str(MAX_REQUEST_BYTES + 1)}}, 413),
        ("POST", "/orders", {"body": "{}", "headers": {"Content-Type": "text/plain"}}, 415),
        ("POST", "/order-batches", {"json": {"orders": [{}] * 501}}, 422),
        ("POST", "/order-batches", {"body": '{"orders":' + "[" * 100_000}, 400),
        ("POST", "/orders/1/refund", {}, 400),
        ("POST", "/orders/1/refund", {"json": {"amount": None}}, 422),
        ("POST", "/orders/1/refund", {"json": {"amount": "5"}}, 422),
        ("POST", "/orders/1/refund", {"json": {PRIVATE: 5}}, 422),
        ("POST", "/orders/1/refund", {"json": {"reason": PRIVATE}}, 422),
        ("POST", "/orders/1/refund", {"json": {"shipping": False}}, 422),
        ("POST", "/orders/1/refund", {"json": {"shipping": False, "amount": 5}}, 404),
        ("POST", "/orders/1/refund", {"json": {"amount": 5}, "headers": {"Idempotency-Key": ""}}, 422),
        ("POST", "/orders/1/refund?dry_run=true", {"json": {}}, 422),
        ("GET", f"/orders?customer={PRIVATE}", {}, 422),
        ("GET", f"/orders?cursor={PRIVATE}", {}, 422),
        ("GET", "/orders?placed_from=2026", {}, 422),
        ("GET", "/orders/%FF", {}, 400),
        ("GET", "/events?after=999999", {}, 422),
        ("GET", "/unknown", {}, 404),
        ("DELETE", "/orders/1", {}, 405),
    ],
)
def test_errors_are_problem_details_without_the_input(api, method, path, options, status):
    response = api.send(method, path, **options)
    assert (response.status, response.json()["status"]) == (status, status)
    assert response.headers["Content-Type"] == "application/problem+json"
    assert PRIVATE not in response.data.decode()


def test_every_operation_requires_its_scope(api):
    without = {scope: api.tokens.create(f"no-{scope}", set(Scope) - {scope}, actor="test") for scope in Scope}
    for operation in OPERATIONS.values():
        path = re.sub(r"{\w+}", "1", operation.path)
        assert api.send(operation.method, path, token="wrong").status == 401
        assert api.send(operation.method, path, token=without[operation.scope]).status == 403
        if "personal_data" in operation.arguments:
            assert api.send("GET", f"{path}?personal_data=true", token=without[Scope.PERSONAL_DATA]).status == 403
    receive = partial(api.send, "POST", "/orders/1/receive-return", token=without[Scope.PAYMENTS])
    assert receive(json={"number": 1, "restock": True}).status == 404
    assert receive(json={"number": 1, "restock": True, "resolution": "refund"}).status == 403


def test_a_token_is_hashed_audited_and_revocable(api, module_database, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    run = partial(CliRunner(env={"DATABASE_URL": module_database}).invoke, app)
    create = ["tokens", "create", "erp", "--scope", "submit", "--scope", "read"]
    token = run(create).stdout.strip()
    assert api.send("POST", "/orders", json=document(order_id="erp"), token=token).status == 201
    assert "erp" in run(["tokens", "list"]).stdout
    assert run(["tokens", "revoke", "erp"]).exit_code == 0
    assert api.send("GET", "/orders", token=token).status == 401
    assert "erp is already used" in run(create).stderr
    with psycopg.connect(module_database) as connection:
        [(row, used_at)] = connection.execute("SELECT t::text, last_used_at FROM api_tokens t WHERE name = 'erp'")
        [(meta,)] = connection.execute("SELECT meta::text FROM events WHERE stream = 'order-erp'")
        log = connection.execute("SELECT what FROM web_openings WHERE what ~ 'erp:' ORDER BY id").fetchall()
    assert used_at
    assert token[3:] not in row
    assert "api:erp" in meta
    assert log == [("API token erp: created with scopes read, submit",), ("API token erp: revoked",)]


def test_each_token_has_its_own_rate_limit(database, monkeypatch):
    now = [0.0]
    monkeypatch.setattr("orderwright.entrypoints.web.api.app.RateLimit", partial(RateLimit, clock=lambda: now[0]))
    with api_server(database, api_rate_limit=2) as api, Client.connect(api.url, token=api.token) as client:
        responses = [api.send("GET", "/stock") for _ in range(3)]
        assert [response.status for response in responses] == [200, 200, 429]
        assert responses[2].headers["Retry-After"] == "1"
        assert api.send("GET", "/stock", token=api.tokens.create("other", ["read"], actor="test")).status == 200
        fake_time = SimpleNamespace(monotonic=lambda: now[0], sleep=lambda seconds: now.insert(0, now[0] + seconds))
        monkeypatch.setattr("orderwright.entrypoints.client.client.time", fake_time)
        assert client.get_stock("cup").available == 0
        assert now[0] == 1, "the client waited for Retry-After"


def test_reads_and_commands_have_separate_rate_limits(database, monkeypatch):
    monkeypatch.setattr("orderwright.entrypoints.web.api.app.RateLimit", partial(RateLimit, clock=lambda: 0.0))
    with api_server(database, api_rate_limit=2) as api:
        reads = [api.send(method, "/orders/o1").status for method in ("GET", "HEAD", "GET", "HEAD")]
        assert reads == [404, 404, 429, 429]
        submissions = [api.send("POST", "/orders", json=document(order_id=f"o{n}")).status for n in range(3)]
        assert submissions == [201, 201, 429]


def test_rate_limited_waiters_leave_the_async_client_its_threads_for_submissions(database, monkeypatch):
    monkeypatch.setattr("orderwright.entrypoints.web.api.app.RateLimit", partial(RateLimit, clock=lambda: 0.0))
    monkeypatch.setattr("orderwright.entrypoints.client.async_client.THREADS", 1)

    async def check_out(api):
        async with await AsyncClient.connect(api.url, token=api.token, timeout=20) as client:
            waiters = [asyncio.create_task(client.wait_for("o1", "authorized", timeout=600)) for _ in range(3)]
            await asyncio.sleep(0)  # each waiter queues its first poll before the submission
            await client.submit(document(order_id="o1"))
            assert not any(waiter.done() for waiter in waiters)
            for waiter in waiters:
                waiter.cancel()

    with api_server(database, api_rate_limit=1) as api:
        asyncio.run(check_out(api))


def test_a_rate_limited_waiter_polls_again_after_the_requested_time(database, monkeypatch):
    now = [0.0]
    monkeypatch.setattr("orderwright.entrypoints.web.api.app.RateLimit", partial(RateLimit, clock=lambda: now[0]))
    fake_time = SimpleNamespace(monotonic=lambda: now[0], sleep=lambda seconds: now.insert(0, now[0] + seconds))
    monkeypatch.setattr("orderwright.entrypoints.client.client.time", fake_time)
    with api_server(database, api_rate_limit=1) as api, Client.connect(api.url, token=api.token) as client:
        assert api.send("GET", "/stock").status == 200
        client.submit(document(order_id="o1"))
        assert client.wait_for("o1", "placed").order_id == "o1"
        assert now == [1, 0]


def test_an_edit_needs_the_payments_scope_only_for_a_second_payment(api):
    assert api.send("POST", "/orders", json=document(order_id="edited")).status == 201
    token = api.tokens.create("editor", [Scope.ORDERS], actor="test")
    edit = partial(api.send, "POST", "/orders/edited/edit")
    add = {"add": [{"sku": "LID", "quantity": 1, "amount": 700}]}
    for payment in ({"payment": "tok_second"}, {"paid_by": "Cash"}):
        assert edit(json=add | payment, token=token).status == 403
    assert edit(json=add, token=token).json()["errors"][0]["field"] == "payment"
    assert edit(json={"swap": [{"line": 1, "sku": "LID", "price": 700}]}).status == 422
    conflict = edit(json={"swap": [{"line": 1, "sku": "LID"}], "revision": 7}, token=token)
    assert (conflict.status, conflict.json()["type"]) == (409, "urn:orderwright:problem:order-changed")
    assert edit(json={"swap": [{"line": 1, "sku": "LID"}], "revision": 1, "confirm": True}, token=token).status == 200
    assert "409" in api.send("GET", "/openapi.json").json()["paths"]["/orders/{order_id}/edit"]["post"]["responses"]


def test_a_payment_with_bank_details_is_recorded_and_corrected(api):
    def post(action, key=None, **body):
        return api.send("POST", f"/orders/invoice/{action}", json=body, headers={"Idempotency-Key": key or action})

    settled = [{"by": "Invoice", "amount": 3080, "paid_later": True}]
    order = document(order_id="invoice", settled=settled)
    created = api.send("POST", "/orders", json=order)
    assert created.status == 201, created.json()
    refused = post("reverse-payment", number=0)
    assert (refused.status, refused.json()["errors"][0]["field"]) == (422, "number")
    payment = {"how": "elsewhere", "amount": 3090, "excess": 10, "bank_reference": "PAYER-0042"}
    for day in ("29.01.2021", "2021-01-29T10:00:00Z", "2999-01-29", 20210129):
        assert post("collect-payment", **payment, bank_date=day).status in {409, 422}
    for _ in range(2):
        recorded = post("collect-payment", **payment, bank_date="2021-01-29", confirm=True)  # it precedes the order
        assert recorded.json()["effect"]["settled"]["amount"] == 3090
        assert post("keep-excess", amount=10).json()["effect"]["kept"]["amount"] == 10
        assert post("reverse-payment").json()["effect"]["reversed"]["amount"] == 3090
    assert post("reverse-payment", key="again").json()["status"] == "no_change"
    await_that(lambda: b"2021-01-29" in api.send("GET", "/events").data)
    assert b"PAYER-0042" not in api.send("GET", "/events").data
