"""Test that a damaged order stops no read of other orders, and that no result lacks it silently.

The walk takes the pages from the route table, the operations from the operation table and the commands from the command
tree. It runs each before and after the damage, and compares the two results.
"""

import json
import re
import shlex
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from typing import NamedTuple

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright import Client, Subscription
from orderwright import commands as c
from orderwright.application.back_office.api.routes import OPERATIONS
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Poison
from orderwright.domain.outside import ListedCall
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from orderwright.infrastructure.encryption import key_store
from orderwright.infrastructure.gateways.provider_records import ProviderRecords
from tests.kit.cli_command import COMMAND
from tests.kit.fixtures.api import connect_arguments
from tests.kit.orders import order_document
from tests.kit.postgres.projections import catch_up
from tests.kit.web.api_server import api_server
from tests.kit.web.browser import Browser

HEALTHY = ("fine-open", "fine-closed")
DAMAGED = ("bad-open", "bad-closed", "bad-failed")
INVOICE = [{"by": "Invoice", "amount": 1000, "paid_later": True}]
NAMED = re.compile(r"order (bad-\w+) cannot be read", re.IGNORECASE)
_STREAMS = "stream ~ '-bad-'"
DAMAGES = {
    "first event": f"UPDATE events SET data = '{{}}' WHERE type = 'OrderPlaced' AND {_STREAMS}",
    "later events": f"UPDATE events SET data = '[]' WHERE version > 1 AND {_STREAMS}",
    "unknown type": f"""UPDATE events SET type = 'X'
        WHERE type = 'HandedOver' AND {_STREAMS} OR (stream, version) = ('order-bad-open', 2)""",
    "misplaced events": f"""UPDATE events SET (type, schema, data) =
        (SELECT type, schema, data FROM events WHERE type = 'StockReceived' LIMIT 1) WHERE type = 'RiskAssessed' AND {_STREAMS}""",
    "key": """UPDATE person_keys SET wrapped = set_byte(wrapped, 20, 255 - get_byte(wrapped, 20))
        WHERE owner = (SELECT data ->> 'customer' FROM events WHERE stream = 'order-bad-open' AND version = 1)""",
}

PAGE_QUERIES = {
    "/orders": ["", "reveal=1", "awaits_payment=1"],
    "/warehouse": ["", "reveal=1"],
    "/reports": [
        "",
        *(f"report={name}" for name in ("sales", "movements", "payments", "shipments", "returns", "stock")),
    ],
    "/stock/sku": ["sku=cup"],
    "/stock/history.csv": ["sku=cup"],
}
TOTALS = ("page /today?", "page /today?again", "page /reports?", "cli reconcile --statement empty.jsonl")
"""These show no order IDs, so only their notice can tell that they lack an order."""
CACHED_PAGES = ("/today?again", "/warehouse?again")
OPERATION_QUERIES = {
    "list_orders": ["", "personal_data=true"],
    "get_order": ["", "personal_data=true"],
    "print_labels": ["pick_list=true"],
    "print_slips": ["pick_list=true"],
}
COMMAND_ARGUMENTS = {
    "report": ["sales", "movements", "payments", "shipments", "returns", "stock"],
    "reconcile": ["--statement empty.jsonl", "--statement empty.jsonl --since 1h"],
    "recover": ["--dry-run"],
    "orders export": ["{order_id}"],
    "parcels list": ["", "--to-pull"],
    "parcels record-overdue": ["delivered --dry-run"],
    "stock count": ["--file count.csv --dry-run --yes --json"],
    "stock history": ["cup"],
    "dlq show": ["1"],
    "dlq export": [""],
    "customers export": ["fine", "bad"],
    "customers erase": [
        "fine --reason request --dry-run",
        "bad --reason request --dry-run",
        "--older-than 30 --reason retention --dry-run",
    ],
    "customers prune": ["--dry-run"],
    "customers index": [""],
    "rules preview": ["--from 2020-01-01"],
    **{f"parcels {name}": ["--file -"] for name in ("labels", "forms", "slips", "addresses")},
}
"""A command with `--output` that is not listed here runs without arguments, or with an order's ID."""
OTHER_COMMANDS = {"demo", "submit", "broker", "leases", "services", "settings", "shops", "webhooks", "projections"}
"""These commands and groups have `--output`, but change something or need another server."""
OTHER_COMMANDS |= {"doctor", "replay"}  # their own tests cover damaged orders


class Result(NamedTuple):
    code: int
    text: str


class Shop:
    """Each of two customers has an order on the pick list, and a delivered order with a return.

    The customer `bad` also has an order with a discarded dead letter.
    """

    def __init__(self, pipeline):
        self.pipeline = pipeline
        self.url = pipeline.database_url
        for sku in ("cup", "pot", "mug"):
            pipeline.receive_stock(sku, 50)
        for order_id in ("bad-closed", "fine-closed", "bad-open", "fine-open"):
            unpaid = {"settled": INVOICE} if order_id.endswith("open") else {}
            pipeline.client.submit(order_document(order_id, customer_id=order_id.partition("-")[0], **unpaid))
            pipeline.run_until_idle()
            if order_id.endswith("closed"):
                self.do(c.ShipParcel(order_id))
                self.do(c.CreateReturn(order_id, lines={1: 1}, reason="other"))
            else:
                self.do(c.CancelOrder(order_id, lines={1: 1}))
        pipeline.configure_services(faults_of={"authorize": {"other_amount": 1.0}})
        pipeline.client.submit(order_document("bad-failed", customer_id="bad"))
        pipeline.run_until_idle()
        assert run("dlq discard 1 --reason test --yes").code == 0

    def do(self, command):
        self.pipeline.client.execute(command)
        self.pipeline.run_until_idle()

    def sql(self, statement):
        with psycopg.connect(self.url, autocommit=True) as connection:
            connection.execute("SET session_replication_role = replica")  # disables the trigger that protects events
            cursor = connection.execute(statement)
            assert cursor.rowcount
            return cursor.fetchall() if cursor.description else []

    @contextmanager
    def damaged(self, damage):
        """Damage the orders of the customer `bad` for the duration of the block."""
        catch_up(self.url)
        self.sql("CREATE TABLE saved_events AS TABLE events")
        self.sql("CREATE TABLE saved_keys AS TABLE person_keys")
        self.sql(DAMAGES[damage])
        yield
        self.sql("""UPDATE events e SET type = s.type, schema = s.schema, data = s.data FROM saved_events s
            WHERE s.position = e.position;
            UPDATE person_keys k SET wrapped = s.wrapped FROM saved_keys s WHERE s.owner = k.owner;
            DROP TABLE saved_events, saved_keys""")


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {"warehouse_service": "manual", "broker_url": "memory://"}


@pytest.fixture
def shop(orderwright_pipeline, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.chdir(tmp_path)
    warehouse = orderwright_pipeline._default_warehouse
    (tmp_path / "empty.jsonl").write_text("")
    (tmp_path / "erasures.jsonl").write_text("")
    monkeypatch.setenv("ORDERWRIGHT_ERASURE_LOG_FILE", str(tmp_path / "erasures.jsonl"))
    (tmp_path / "count.csv").write_text(f"warehouse,sku,quantity\n{warehouse},cup,47\n{warehouse},mug,49\n")
    return Shop(orderwright_pipeline)


def run(line):
    result = CliRunner().invoke(app, shlex.split(line), catch_exceptions=True)
    return Result(result.exit_code, result.output + repr(result.exception))


def commands(group=COMMAND, prefix=""):
    for name, command in group.commands.items():
        if name in OTHER_COMMANDS and not prefix:
            continue
        if hasattr(command, "commands"):
            yield from commands(command, f"{prefix}{name} ")
            continue
        parameters = {parameter.name: parameter for parameter in command.params}
        is_read = parameters.keys() & {"output", "output_format"} and "dry_run" not in parameters
        required = [key for key, parameter in parameters.items() if parameter.required]
        if is_read or prefix + name in COMMAND_ARGUMENTS:
            default = [" ".join(f"{{{key}}}" for key in required)]
            yield from (f"{prefix}{name} {arguments}" for arguments in COMMAND_ARGUMENTS.get(prefix + name, default))


def requests(templates):
    values = {"number": 1, "dead_letter_id": 1, "sku": "cup", "shop": "web", "shop_order_id": 1, "reference": "K-1"}
    return dict.fromkeys(
        text.format(order_id=name, **values) for text in templates for name in ("fine-closed", "bad-closed")
    )


def walk(shop, api):
    """Return the result of every page, read operation and read command."""
    pages = [
        re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", route.path) + f"?{query}"
        for route in ROUTES
        if route.method == "GET"
        for query in PAGE_QUERIES.get(route.path, [""])
    ]
    operations = [
        f"{operation.path}?{query}"
        for operation in OPERATIONS.values()
        if operation.method == "GET"
        for query in OPERATION_QUERIES.get(operation.name, [""])
    ]
    with Runtime(load()[0]) as runtime:  # a new one, without the caches of the last walk
        dashboard = Dashboard(runtime)
        browser = Browser(dashboard).open_startup_link(dashboard)
        reads = {f"page {path}": partial(get_page, browser, path) for path in [*requests(pages), *CACHED_PAGES]}
        reads |= {f"api {path}": partial(call_api, api, path) for path in requests(operations)}
        reads |= {f"cli {line}": partial(run, line) for line in requests(commands())}
        reads["api /events?"] = partial(read_feed, api)
        # The audit log waits for the projector, so it comes before the downloads, which append events.
        return {name: reads[name]() for name in sorted(reads, key=lambda name: "audit" not in name)}


def get_page(browser, path):
    response = browser.get(path)
    return Result(response.status_code, response.data.decode(errors="replace"))


def call_api(api, path):
    response = api.send("GET", path)
    return Result(response.status, response.data.decode(errors="replace"))


def read_feed(api):
    """Read all events as the manual describes, continuing after each damaged one."""
    text = ""
    after = 0
    while True:
        body = api.send("GET", f"/events?after={after}").json()
        text += json.dumps(body)
        if damaged := re.search(r"event at position (\d+)", body.get("detail", "")):
            after = int(damaged[1])
        elif "position" not in body or body["position"] == body["head"]:
            return Result(body.get("status", 200), text)
        else:
            after = body["position"]


def problem(request, before, after):  # noqa: PLR0911 - one result per rule
    """Return what is wrong with a result, given the result before the damage."""
    named = {*NAMED.findall(after.text), *re.findall(r"(bad-\w+) +unchecked", after.text)}
    is_command = request.startswith("cli")
    if re.search(r"bad|/1\?|show 1|prune", request):  # a dead letter has one order, and `prune` needs every order
        return "" if after.code == before.code or named else "it fails without naming the order"
    if "fine-" in request:
        return "" if after.code == before.code and not named else "it concerns only a healthy order"
    if is_command and named and after.code == 0:
        return "it is incomplete, but exits with 0"
    if after.code not in {before.code, 200} and not (is_command and named and after.code == 4):
        return f"it fails with {after.code}"
    if lost := [name for name in HEALTHY if name in before.text and name not in after.text]:
        return f"it lacks {lost}"
    rest = NAMED.sub("", after.text)
    if lost := [name for name in DAMAGED if rest.count(name) < before.text.count(name) and name not in named]:
        return f"it silently lacks {lost}"
    return ""


@pytest.mark.parametrize(
    "damages",
    [
        ("later events", "key"),
        pytest.param(("first event", "unknown type", "misplaced events"), marks=pytest.mark.night),
    ],
)
def test_every_read_works_for_the_other_orders_and_names_the_damaged_one(shop, simulator, monkeypatch, damages):
    monkeypatch.setenv("ORDERWRIGHT_GATEWAY_URL", simulator.url)
    problems = []
    with api_server(shop.url) as api:
        catch_up(shop.url)
        before = walk(shop, api)
        for damage in damages:
            with shop.damaged(damage):
                after = walk(shop, api)
            for request, result in after.items():
                if text := problem(request, before[request], result):
                    problems.append(f"{damage}: {request}: {text}: {result.text[-300:]}")
            if damage != "key":
                problems += [f"{damage}: {total}: no notice" for total in TOTALS if not NAMED.search(after[total].text)]
    assert not problems
    assert not [request for request, result in before.items() if result.code in {2, 5, 500, 503}]


def test_a_report_keeps_its_other_rows_and_says_that_it_is_incomplete(shop):
    complete = json.loads(run("report sales --json").text.rpartition("]")[0] + "]")
    shop.sql(DAMAGES["later events"])
    result = CliRunner().invoke(app, ["report", "sales", "--json"])
    assert result.exit_code == 4
    assert json.loads(result.stdout) == [row for row in complete if row["order_id"] == "fine-closed"] != []
    with Runtime(load()[0]) as runtime:
        dashboard = Dashboard(runtime)
        lines = Browser(dashboard).open_startup_link(dashboard).get("/reports?report=sales").text.splitlines()
    assert "fine-closed" in lines[1]
    assert "This file is incomplete: order bad-closed cannot be read" in lines[2]


def test_batches_skip_only_what_needs_the_damaged_order(shop):
    shop.pipeline.configure_services(faults_of={})
    shop.pipeline.client.submit(order_document("fine-new"))
    shop.pipeline.run_until_idle()
    shop.sql(DAMAGES["later events"])
    count = run("stock count --file count.csv --key count-1 --yes")
    assert (count.code, NAMED.findall(count.text)) == (4, ["bad-open"]), count.text
    catch_up(shop.url)
    assert [shop.pipeline.client.get_stock(sku).warehouses[0].on_hand for sku in ("cup", "mug")] == [44, 49]
    shipped = run("parcels shipped bad-open fine-new")
    assert (shipped.code, NAMED.findall(shipped.text)[0]) == (4, "bad-open"), shipped.text
    assert shop.pipeline.client.get_order("fine-new").parcels[0].status == "shipped"


@pytest.mark.parametrize("damage", ["first event", "key"])
def test_recover_reports_a_damaged_order_as_unchecked(shop, damage, simulator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_GATEWAY_URL", simulator.url)
    shop.sql(DAMAGES[damage])
    result = CliRunner().invoke(app, ["recover", "--dry-run", "--json"])
    outcomes = {row["order_id"]: row["result"] for row in json.loads(result.stdout)}
    assert result.exit_code == 4
    assert outcomes["bad-open"] == "unchecked"
    assert outcomes.get("fine-open") != "unchecked"


def test_recover_keeps_the_listed_calls_of_a_damaged_order(shop, simulator, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_GATEWAY_URL", simulator.url)
    call = ListedCall(key="bad-closed:refund:1:1", operation="refund", reference="r", amount=None, at=datetime.now(UTC))
    monkeypatch.setattr(ProviderRecords, "list_payments", lambda *_: [call])
    shop.sql(DAMAGES["later events"])
    assert run("recover --yes").code == 4
    assert shop.sql("SELECT order_id FROM lost_calls") == [("bad-closed",)]


def test_a_parcel_stays_on_the_pull_list_if_only_the_key_is_damaged(shop, monkeypatch):
    monkeypatch.setattr(key_store, "CACHE_TTL_S", 0.0)
    shop.pipeline.configure_services(faults_of={})
    shop.pipeline.client.submit(order_document("bad-mail", customer_id="bad", email="customer@example.com"))
    shop.pipeline.run_until_idle()
    assert run("parcels slips bad-mail --file slip.html").code == 0
    shop.pipeline.client.execute(c.CancelOrder("bad-mail"))
    shop.sql(DAMAGES["key"])
    shop.pipeline.run_until_idle()  # the email about the cancellation becomes a dead letter
    catch_up(shop.url)
    assert "damaged_order" in run("attention list --json").text
    assert '"bad-mail"' in run("parcels list --to-pull --json").text


def test_the_refusal_of_a_new_order_names_the_damaged_key(shop, tmp_path):
    shop.sql(DAMAGES["key"])
    (tmp_path / "order.json").write_text(json.dumps(order_document("bad-new", customer_id="bad")))
    result = run("submit order.json")
    assert result.code != 0
    assert "the encryption key with ID" in result.text


def test_an_order_that_was_never_projected_is_named_by_lists_and_stops_every_export_of_a_customer(shop):
    shop.pipeline.client.submit(order_document("bad-new", customer_id="fine"))
    shop.sql("UPDATE events SET data = '{}' WHERE stream = 'order-bad-new'")
    catch_up(shop.url)
    exit_codes = {"orders list": 4, "audit export": 4, "customers export fine": 1, "customers erase fine --dry-run": 1}
    for line, code in exit_codes.items():
        result = run(line)
        assert (result.code, NAMED.findall(result.text)) == (code, ["bad-new"])


@pytest.mark.parametrize("transport", ["postgresql", "http"])
def test_a_client_gets_the_other_orders_and_skips_no_event(shop, transport):
    [(position,)] = shop.sql(
        "UPDATE events SET data = '{}' WHERE stream = 'order-bad-open' AND version = 1 RETURNING position"
    )
    with connect_arguments(transport, shop.url) as arguments, Client.connect(**arguments) as client:
        page = client.list_orders()
        assert [order.order_id for order in page.omitted_orders] == ["bad-open"]
        assert {order.order_id for order in page.items} == {*HEALTHY, "bad-closed", "bad-failed"}
        with pytest.raises(Poison, match=NAMED):
            client.get_order("bad-open")
        events = client.events(types=["OrderPlaced"])
        assert [next(events).order_id, next(events).order_id] == ["bad-closed", "fine-closed"]
        with pytest.raises(Poison, match=f"position {position}"):
            next(events)
        assert next(client.events(types=["OrderPlaced"], after=position)).order_id == "fine-open"


def test_a_subscription_stops_at_a_damaged_event_until_an_operator_skips_it(shop):
    [(position,)] = shop.sql(
        "UPDATE events SET data = '{}' WHERE stream = 'order-bad-open' AND version = 1 RETURNING position"
    )
    handled = []
    with Subscription.connect("placed", types=["OrderPlaced"], start="beginning") as subscription:
        with pytest.raises(Poison, match=NAMED):
            subscription.catch_up(lambda envelope: handled.append(envelope.order_id))
        assert run(f"subscriptions skip placed {position} --reason damaged").code == 0
        subscription.catch_up(lambda envelope: handled.append(envelope.order_id))
    assert handled == ["bad-closed", "fine-closed", "fine-open", "bad-failed"]
