"""Run the commands of the earlier manuals with one release, and record the emails, webhooks and resulting orders.

Each scenario has its own order. The scenarios advance together, one command at a time, and the pipeline finishes its
work in between. Every message therefore belongs to a known command.
"""

import json
import re
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from itertools import zip_longest

from tests.kit.docs.page import run
from tests.kit.postgres.backups import execute
from tests.kit.servers.simulator import Simulator
from tests.kit.servers.smtp import smtp_server
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that

ADDRESS = {"name": "Example Customer", "street": "Torstr. 1", "postal_code": "10119", "city": "Berlin", "country": "DE"}
ORDER = {
    "currency": "EUR",
    "lines": [
        {"sku": "CUP-BLUE", "name": "Blue cup", "quantity": 2, "amount": 1390},
        {"sku": "BOOK", "name": "Book", "quantity": 1, "amount": 600},
    ],
    "shipping": 490,
    "total": 2480,
    "ship_to": ADDRESS,
}
SKUS = ("CUP-BLUE", "CUP-RED", "BOOK", "SAUCER", "SHIRT-L")

CARD = {"payment": {"token": "tok_1NvX"}}
PREPAID = {"settled": [{"by": "Gift card", "amount": 2480}]}
INVOICE = {"settled": [{"by": "Invoice", "amount": 2480, "paid_later": True}]}
TRANSFER = {"settled": [{"by": "Bank transfer", "amount": 2480, "paid_later": True}], "wait_for_payment": True}
CASH = {"settled": [{"by": "Cash on delivery", "amount": 2480}], "cash_on_delivery": 2480}

SUBMIT = "submit ORDER.json"
SHIP = "parcels shipped ORDER --tracking T-ORDER --carrier DHL"
DELIVER = "orders parcel ORDER 1 delivered"
LOSE = "orders parcel ORDER 1 lost"
REFUSE = "orders parcel ORDER 1 returned"
CANCEL = "orders cancel ORDER --reason customer"
CANCEL_LINE = "orders cancel ORDER --line 1:1 --reason customer"
EDIT = "orders edit ORDER --remove 2:1 --add SAUCER:2:12.00"
REMOVE = "orders edit ORDER --remove 2:1"
REFUND = "payments refund ORDER --amount 5.00"
PAY = "orders collect ORDER --how elsewhere --amount 24.80 --key ORDER-transfer-1"
PAY_PART = "orders collect ORDER --how elsewhere --amount 10.00"
PAY_REST = "orders collect ORDER --how elsewhere --amount 14.80"
REPAY = "attention settle ORDER outside-500 --reason repaid"
RETURN = "returns create ORDER --line 1:2 --reason wrong_size"
RECEIVE = "returns receive ORDER 1 --restock --refund"

SCENARIOS = {
    "card-cancel": (CARD, ["orders hold ORDER --note 'customer called'", "orders release ORDER", CANCEL]),
    "card-refund": (CARD, [CANCEL_LINE, SHIP, DELIVER, REFUND]),
    "card-edit": (CARD, ["orders edit ORDER --swap 1:CUP-RED --notify", f"{EDIT} --payment tok_visa_4242", SHIP]),
    "card-resend": (CARD, ["orders change ORDER --email ORDER@new.example", "orders resend ORDER 1", SHIP]),
    "card-return": (CARD, [SHIP, DELIVER, RETURN, RECEIVE]),
    "card-exchange": (
        CARD,
        [
            SHIP,
            "returns create ORDER --all --label",
            "returns receive ORDER 1 --restock",
            "payments refund ORDER --line 2:1 --reason returned",
            "returns settle ORDER 1 --exchange --sku 1:SHIRT-L --earlier-refunds deduct",
        ],
    ),
    "card-lost": (CARD, [SHIP, LOSE, "parcels reship ORDER", f"{DELIVER} --correct"]),
    "card-damaged": (CARD, [SHIP, DELIVER, "parcels refund ORDER --problem damaged --line 2:1"]),
    "prepaid-refund": (PREPAID, [SHIP, REFUND, REPAY]),
    "invoice-paid": (INVOICE, [SHIP, DELIVER, PAY, REFUND, REPAY]),
    "invoice-parts": (INVOICE, [SHIP, PAY_PART, PAY_REST]),
    "invoice-edit": (INVOICE, [EDIT, SHIP]),
    "invoice-remove": (INVOICE, [REMOVE, SHIP]),
    "invoice-notify": (INVOICE, [f"{EDIT} --notify", SHIP]),
    "invoice-cancel": (INVOICE, [CANCEL_LINE, CANCEL]),
    "invoice-return": (INVOICE, [SHIP, REFUND, RETURN, f"{RECEIVE} --earlier-refunds ignore"]),
    "invoice-write-off": (
        INVOICE,
        [SHIP, "payments refund ORDER --amount 24.80 --outside-gateway --reason other --note 'Bad debt'"],
    ),
    "transfer-paid": (TRANSFER, [PAY, SHIP]),
    "transfer-remove": (TRANSFER, [REMOVE, CANCEL]),
    "cash-return": (CASH, [SHIP, DELIVER, RETURN, RECEIVE]),
    "cash-paid": (CASH, [PAY, SHIP, DELIVER]),
    "cash-edit": (CASH, [EDIT, SHIP]),
    "cash-notify": (CASH, [f"{EDIT} --notify", CANCEL_LINE, SHIP]),
    "cash-refused": (CASH, [SHIP, REFUSE, "parcels refund ORDER --restock --shipping"]),
    "cash-lost": (CASH, [SHIP, LOSE, "parcels reship ORDER"]),
}
"""The way to pay and the commands of each order. The order's ID replaces the word `ORDER`."""

SETTINGS = """
gateway_url = "{gateway_url}"
warehouse_service = "manual"
mail_service = "smtp+insecure://127.0.0.1:{smtp_port}"
mail_from = "Example Shop <orders@shop.example>"
optional_emails = ["placed", "delayed", "return_requested"]
webhook_allowed_networks = "127.0.0.1/32"
ship_from.MAIN = {{ name = "Example Shop", street = "Teeweg 1", postal_code = "10115", city = "Berlin", country = "DE" }}
"""
PENDING_WORK = """
SELECT order_id, step::text FROM step_runs WHERE due_at < now() + interval '10 minutes' AND step::text <> 'deliver'
UNION ALL SELECT name, 'subscription' FROM subscriptions
    WHERE name = 'webhook:1' AND position < (SELECT max(position) FROM events)
UNION ALL SELECT subject, type FROM outgoing_webhook_deliveries WHERE state <> 'delivered'
"""
TIME = re.compile(r"\d{4}-\d\d-\d\d([T ][\d:.]+(Z|\+00:00)?)?|[A-Z][a-z]+ \d\d?, \d{4}(, \d\d?:\d\d\s[AP]M)?")
LOG_FIELDS = ("events", "last_event", "position", "placed_position")
"""The fields of `orders show` that depend on the sequence in which concurrent jobs finish."""


@dataclass
class Recording:
    """What one release did. The keys of `emails` and `webhooks` are an order ID and the command that caused them."""

    emails: dict = field(default_factory=lambda: defaultdict(list))
    webhooks: dict = field(default_factory=lambda: defaultdict(list))
    stock: dict = field(default_factory=dict)
    orders: dict = field(default_factory=dict)
    ledger: dict = field(default_factory=dict)


def record(cli):
    """Install the release in its empty database, and run all scenarios. Every command must succeed."""
    simulator = Simulator(cli.folder, transit_ms=3_600_000, sample_labels=True)
    try:
        with smtp_server() as smtp, closing(WebhookReceiver().listen()) as receiver:
            settings = SETTINGS.format(gateway_url=simulator.url, smtp_port=smtp.port)
            (cli.folder / "orderwright.toml").write_text(settings)
            _install(cli, receiver)
            with cli.running("run", "--port", "0"):
                recording = _run_scenarios(cli, smtp, receiver)
        recording.ledger = simulator.summary()
        del recording.ledger["counts"]["requests"]  # a retry after a timeout adds one
        return recording
    finally:
        simulator.kill()


def _install(cli, receiver):
    run(cli, "migrate up")
    receiver.secret = run(cli, f"webhooks add {receiver.url} --event * --json").json()["secret"]
    _run_all(cli, [f"stock receive MAIN {sku} 100 --delivery D-{sku}" for sku in SKUS])
    for order_id, (payment, _) in SCENARIOS.items():
        order = ORDER | payment | {"order_id": order_id, "customer_id": order_id, "email": f"{order_id}@shop.example"}
        (cli.folder / f"{order_id}.json").write_text(json.dumps(order))


def _run_scenarios(cli, smtp, receiver):
    recording = Recording()
    for step in zip_longest(*([SUBMIT, *commands] for _, commands in SCENARIOS.values())):
        commands = dict(zip(SCENARIOS, step, strict=True))
        _run_all(cli, [command.replace("ORDER", order_id) for order_id, command in commands.items() if command])
        _await_idle(cli)
        _collect_emails(recording, commands, smtp)
        _collect_webhooks(recording, commands, receiver)
    results = _run_all(cli, [f"orders show {order_id} --json" for order_id in SCENARIOS])
    for order_id, result in zip(SCENARIOS, results, strict=True):
        order = json.loads(TIME.sub("TIME", result.out))
        recording.orders[order_id] = {name: value for name, value in order.items() if name not in LOG_FIELDS}
    return recording


def _run_all(cli, commands):
    with ThreadPoolExecutor(3) as pool:
        return list(pool.map(lambda command: run(cli, command), commands))


def _await_idle(cli):
    def pending():
        return execute(cli.environment["DATABASE_URL"], PENDING_WORK)

    await_that(lambda: not pending(), pending, within_s=60)
    run(cli, "projections wait --timeout 60")


def _collect_emails(recording, commands, smtp):
    """Sort the emails of a command by subject, because a worker can send them concurrently."""
    received = zip(smtp.recipients, smtp.messages, strict=True)
    for recipient, message in sorted(received, key=lambda pair: pair[1]["Subject"]):
        order_id = recipient.partition("@")[0]
        email = {name: str(message[name]) for name in ("From", "To", "Subject")}
        email["recipient"] = recipient
        email["attachments"] = [part.get_filename() for part in message.iter_attachments()]
        for subtype in ("plain", "html"):
            email[subtype] = TIME.sub("TIME", message.get_body(subtype).get_content()).splitlines()
        recording.emails[order_id, commands[order_id]].append(email)
    smtp.recipients.clear()
    smtp.messages.clear()


def _collect_webhooks(recording, commands, receiver):
    """Keep only the latest stock level of each SKU, because the sender combines rapid changes.

    The sender keeps the sequence of one order's events, but sends those of its replacement concurrently.
    """
    for event in sorted(receiver.events(), key=lambda event: event["data"].get("order_id", "")):
        payload = json.loads(TIME.sub("TIME", json.dumps(event))) | {"sequence": "ID"}
        data = payload["data"]
        if payload["type"] == "stock.changed":
            recording.stock[data["sku"]] = payload
        else:
            order_id = data["original_order_id"] or data["order_id"]
            recording.webhooks[order_id, commands[order_id]].append(payload)
    receiver.accepted.clear()
