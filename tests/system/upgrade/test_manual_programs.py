"""The programs in the manuals of 0.6.0 to 0.10.0 give the same results and send the same messages with this checkout."""

import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from difflib import ndiff

import pytest

from tests.kit.docs.page import Page
from tests.kit.fork_server import fork_server
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute, run
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.json_output import differences
from tests.system.upgrade.manual_scenarios import EDIT, PAY_PART, RECEIVE, REFUND, REMOVE, REPAY, RETURN, record
from tests.system.upgrade.releases import (
    RELEASE_0_6_0,
    RELEASE_0_7_0,
    RELEASE_0_8_0,
    RELEASE_0_9_0,
    RELEASE_0_10_0,
    await_event,
    checkout_release,
)

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

RELEASES = {
    "0.6.0": RELEASE_0_6_0,
    "0.7.0": RELEASE_0_7_0,
    "0.8.0": RELEASE_0_8_0,
    "0.9.0": RELEASE_0_9_0,
    "0.10.0": RELEASE_0_10_0,
}
CLIENT_OUTPUT = {
    "0.6.0": ["placed []", "10", "applied", "SHOP-1 OTHER", "held"],
    "0.7.0": ["placed []", "10", "applied", "placed OTHER", "('in_review', None)"],
    "0.8.0": ["placed []", "10", "applied", "placed OTHER", "('in_review', None)"],
    "0.9.0": ["placed []", "10", "applied", "placed OTHER", "('in_review', None)"],
    "0.10.0": ["placed []", "10", "applied", "placed OTHER", "('in_review', None)"],
}
CHECKOUT = """
import os, psycopg, orderwright.outbox

connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
connection.execute("CREATE TABLE baskets (id int, submitted bool)")
orderwright.outbox.create_table(connection)
basket_id = 1
order = ORDER | {"order_id": "OUTBOX-1"}
"""
USE_THE_MODULES = """
import asyncio, shop_api, test_daily_revenue

print(status.state)
test_daily_revenue.test_a_refund_reduces_revenue()
for changes in ({"order_id": "WEB-1", "tags": ["b2b"]}, {"customer_id": "another"}):
    try:
        print(asyncio.run(shop_api.place_order(ORDER | changes)).status)
    except shop_api.HTTPException as error:
        print(error.status_code)
"""
KNIFE = order_line(
    0,
    order_id="KNIFE-1",
    lines=[{"sku": "KNIFE/1", "quantity": 1, "amount": 500}],
    ship_to={"name": "Example Customer", "street": "Rue 1", "city": "Paris", "country": "FR"},
)

# The expected differences. Each comment quotes a corrected result in `docs/operations/release-steps.md`.
# "An edit without `notify` sends no email, as in 0.6.0."
EDITS_WITHOUT_NOTIFY = {
    ("cash-edit", EDIT): ["- New amount to pay: order cash-edit (€30.80)"],
    ("invoice-edit", EDIT): ["- New amount to pay: order invoice-edit (€30.80)"],
    ("invoice-remove", REMOVE): ["- New amount to pay: order invoice-remove (€18.80)"],
    ("transfer-remove", REMOVE): ["- New amount to pay: order transfer-remove (€18.80)"],
}
# "A customer gets an email when the amount to pay changes"
CHANGED_AMOUNTS = {
    ("invoice-parts", PAY_PART): ["+ New amount to pay: order invoice-parts (€10.00, €14.80)"],
    ("invoice-return", REFUND): ["+ New amount to pay: order invoice-return (€19.80)"],
    ("invoice-return", f"{RECEIVE} --earlier-refunds ignore"): ["+ New amount to pay: order invoice-return (€5.90)"],
}
# "Staff are asked whether a lowered invoice was paid only if the answer can change what is owed."
LOWERED_INVOICES = ("invoice-remove", "invoice-return", "invoice-write-off")

# The type `payment.owed` was added after 0.10.0, and an endpoint that subscribes to `*` receives it.
ANNOUNCED_DEBTS = {
    ("prepaid-refund", REFUND): [500],
    ("prepaid-refund", REPAY): [0],
    ("invoice-paid", REFUND): [500],
    ("invoice-paid", REPAY): [0],
    ("cash-return", RECEIVE): [1390],
}

REPAYMENT_NOTE = [
    "- The refund may take a few days to appear on your statement.",
    "+ If you have any questions about this refund, please reply to this email.",
]
REWORDED_IN_0_7_0 = {
    ("invoice-paid", REPAY): REPAYMENT_NOTE,
    ("prepaid-refund", REPAY): REPAYMENT_NOTE,
    ("invoice-return", RETURN): [
        "+ €19.80 is still to pay for this order. If you have already paid, you do not need to do anything."
    ],
}
REWORDED_IN_0_9_0 = {
    "cash-edit": ("6.00 paid by Cash on delivery", "6.00 payable with the rest of the order"),
    "cash-notify": ("6.00 paid by Cash on delivery", "6.00 payable with the rest of the order"),
    "invoice-edit": ("6.00 paid by Invoice", "6.00 payable with the rest of the order"),
    "invoice-notify": ("6.00 paid by Invoice", "6.00 payable with the rest of the order"),
    "invoice-cancel": ("The price has fallen", "The order is cancelled"),
}
EMAIL_CHANGES = {
    "0.6.0": CHANGED_AMOUNTS | REWORDED_IN_0_7_0,
    "0.7.0": EDITS_WITHOUT_NOTIFY,
    "0.8.0": {},
    "0.9.0": {},
    "0.10.0": {},
}


def write_programs(version, source, directory):
    """Write the manual's modules, and join its fragments into `main.py`."""
    names = ("python-client", "submit-orders", "event-feed", "custom-steps", "business-rules")
    pages = {name: Page(f"{source}/docs/how-to/{name}.md") for name in names}
    for page in pages.values():
        page.write_files(directory)
    (directory / "orderwright.toml").write_text(
        'custom_steps = ["shop_steps:engraving", "shop_steps:approval"]\n'
        'hold_rule = "shop_rules:hold_reason"\n'
        'projections = ["daily_revenue:DailyRevenue"]\n'
    )
    client = pages["python-client"].blocks("python")[:3]
    if version != "0.6.0":
        client.append('print(await_payment("SHOP-1"))')
    outbox = [block for block in pages["submit-orders"].blocks("python") if "outbox." in block]
    (directory / "main.py").write_text("\n".join([*client, CHECKOUT, *outbox, USE_THE_MODULES]))


@pytest.mark.parametrize("release", ["old", "new"])
@pytest.mark.parametrize("version", RELEASES)
def test_the_programs_give_the_released_results(version, release, empty_database, simulator, tmp_path):
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    old = checkout_release(RELEASES[version], tmp_path, environment)
    cli, source = (old, old.source) if release == "old" else (Program(tmp_path, environment), ROOT)
    python = Program(tmp_path, environment | {"PYTHONPATH": str(source / "src")}, command=[sys.executable])
    write_programs(version, old.source, tmp_path)
    run(cli, "migrate up")
    run(cli, "stock receive MAIN CUP-GREEN 10 --delivery D-1")
    with cli.running("projector"):
        run(cli, "projections wait --timeout 60")

    output = run(python, "main.py").out.splitlines()
    assert output == [*CLIENT_OUTPUT[version], "pending", "placed", "422"]

    assert cli.call("submit", "-", stdin=KNIFE).code == 0
    with python.running("announce.py") as subscriber:
        subscriber.await_output("KNIFE-1")
        announced = subscriber.stop().err
    assert announced == "New order SHOP-1: CUP-GREEN\nNew order WEB-1: CUP-GREEN\nNew order KNIFE-1: KNIFE/1\n"

    with cli.running("worker"), cli.running("projector"):
        await_event(cli, "HoldPlaced", "order-KNIFE-1")
        await_that(
            lambda: execute(empty_database, "SELECT 1 FROM events WHERE type = 'CustomStepStarted'"), within_s=60
        )
        run(cli, "steps complete WEB-1 approval")
        await_event(cli, "OrderClosed", "order-WEB-1")
        run(cli, "projections wait --timeout 60")
    assert execute(empty_database, "SELECT currency, net FROM daily_revenue") == [("EUR", 3080)]


@pytest.fixture(scope="module")
def recordings(postgres_server, tmp_path_factory):
    """The recordings of the releases and of the checkout. Running all at once would exceed `max_connections`."""
    fork_server()  # start it once, before the threads use it
    with ExitStack() as databases, ThreadPoolExecutor(3) as pool:
        futures = {}
        for version in (*RELEASES, "checkout"):
            folder = tmp_path_factory.mktemp("scenarios")
            environment = {"DATABASE_URL": databases.enter_context(postgres_server.empty_database())}
            if version in RELEASES:
                cli = checkout_release(RELEASES[version], folder, environment)
            else:
                cli = Program(folder, environment)
            futures[version] = pool.submit(record, cli)
        return {version: future.result() for version, future in futures.items()}


def email_changes(old, new):
    """Return the removed and added emails of each command, and the changed lines of those that both releases sent."""
    changes = {}
    for key in old.emails.keys() | new.emails.keys():
        before = old.emails.get(key, [])
        after = new.emails.get(key, [])
        if len(before) != len(after):
            changes[key] = [f"- {summarize(email)}" for email in before if email not in after]
            changes[key] += [f"+ {summarize(email)}" for email in after if email not in before]
        elif before != after:
            lines = ndiff(text_lines(before), text_lines(after))
            changes[key] = [line for line in lines if line[0] in "+-"] or differences(before, after)
    return changes


def summarize(email):
    amounts = re.findall(r"€\d+\.\d\d", " ".join(email["plain"]))
    return f"{email['Subject']} ({', '.join(amounts)})"


def text_lines(emails):
    return [line for email in emails for line in (email["recipient"], email["Subject"], *email["plain"]) if line]


@pytest.mark.parametrize("version", RELEASES)
def test_the_commands_send_the_same_emails(version, recordings):
    assert email_changes(recordings[version], recordings["checkout"]) == EMAIL_CHANGES[version]


def without_actor(event):
    """Remove the only field that was added after 0.10.0. Every order and payment webhook must have it."""
    data = dict(event["data"])
    if event["type"].startswith(("order.", "payment.")):
        del data["actor"]
    return event | {"data": data}


@pytest.mark.parametrize("version", RELEASES)
def test_the_commands_send_the_same_webhooks(version, recordings):
    old = recordings[version]
    new = recordings["checkout"]
    new_webhooks = {}
    debts = {}
    for key, events in new.webhooks.items():
        for event in events:
            if event["type"] == "payment.owed":
                debts.setdefault(key, []).append(event["data"]["amount"])
            else:
                new_webhooks.setdefault(key, []).append(without_actor(event))

    assert [event["type"] for event in old.webhooks["card-refund", REFUND]] == ["payment.refunded"]
    assert new_webhooks == old.webhooks
    assert debts == ANNOUNCED_DEBTS
    assert new.stock == old.stock


@pytest.mark.parametrize("version", RELEASES)
def test_the_commands_give_the_same_orders_and_move_the_same_money(version, recordings):
    old = recordings[version]
    new = recordings["checkout"]
    expected = dict(old.orders)
    for order_id, (before, after) in REWORDED_IN_0_9_0.items():
        expected[order_id] = json.loads(json.dumps(old.orders[order_id]).replace(before, after))
    for order_id in LOWERED_INVOICES if version in {"0.6.0", "0.7.0"} else ():
        items = [item for item in old.orders[order_id]["attention"] if item["kind"] != "payment_check"]
        expected[order_id] = old.orders[order_id] | {"attention": items}

    assert differences(expected, new.orders) == []
    assert new.ledger == old.ledger


def test_the_comparison_detects_that_0_7_0_sends_an_email_after_an_edit_without_notify(recordings):
    changes = email_changes(recordings["0.6.0"], recordings["0.7.0"])

    assert changes.keys() - EMAIL_CHANGES["0.6.0"].keys() == EDITS_WITHOUT_NOTIFY.keys()
