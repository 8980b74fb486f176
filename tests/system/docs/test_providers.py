"""Follow the guides to EasyPost, SMTP and Stripe against local fakes of those providers."""

import json
import shlex
import ssl
import subprocess
from contextlib import closing
from threading import Barrier
from unittest import mock

import psycopg
import pytest

from tests.kit.docs.page import Page, run
from tests.kit.program import Program, order_line
from tests.kit.servers import easypost, smtp
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.stripe import SECRET_KEY
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import SECOND_RELEASE, checkout_release

pytestmark = pytest.mark.process

LABELS, EMAIL, STRIPE = (Page(f"docs/how-to/{name}.md") for name in ("shipping-labels", "email", "stripe"))
REHEARSAL = Page("docs/how-to/rehearse-without-accounts.md")
MONITORING = Page("docs/operations/monitoring.md")


def submit(program, number, **changes):
    (program.folder / "order.json").write_bytes(order_line(number, **changes))
    run(program, "submit order.json")


def orders_with(database, event_type):
    with psycopg.connect(database) as connection:
        rows = connection.execute("SELECT stream FROM events WHERE type = %s", [event_type])
        return sorted(stream.split("-", 1)[1] for (stream,) in rows)


@pytest.fixture
def mailbox(certificates):
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*certificates.server())
    with smtp.smtp_server(tls=context, login=True) as server:
        yield server


def test_a_shop_with_the_documented_settings_buys_a_label_and_sends_emails(tmp_path, database, certificates, mailbox):
    (tmp_path / "easypost").write_text(easypost.API_KEY, encoding="utf-8")
    (tmp_path / "mail_password").write_text(smtp.PASSWORD, encoding="utf-8")
    program = Program(tmp_path, {"DATABASE_URL": database, "SSL_CERT_FILE": str(certificates.ca)})
    own_products = f'"*" = {{ {LABELS.span("made_by_shop = true")}, '  # the manual's step for parcels into the EU
    with closing(easypost.FakeEasyPost()) as carrier:
        settings = [
            f'easypost_url = "{carrier.url}"\nrisk_service = "none"\ngateway_url = "http://127.0.0.1:{reserve_port()}"\n',
            EMAIL.blocks("toml")[0].replace(":465", f":{mailbox.port}").replace("@smtp.example", "@127.0.0.1"),
            MONITORING.blocks("toml")[0],
            *(block.replace('"*" = { ', own_products) for block in LABELS.blocks("toml")),
            '[ship_from.MAIN]\nname = "Example Shop"\nstreet = "417 Montgomery St"\ncity = "San Francisco"\n',
            'region = "CA"\npostal_code = "94104"\ncountry = "US"\nphone = "4155550100"\n',
        ]
        text = "".join(settings).replace("/run/secrets/", "").replace("/etc/orderwright/", "")
        (tmp_path / "orderwright.toml").write_text(text, encoding="utf-8")
        run(program, LABELS.span("orderwright services check"))
        run(program, EMAIL.span("orderwright settings set"))
        run(program, "stock receive MAIN TEA 1 --delivery D-1")
        paid = {"settled": [{"by": "Gift card", "amount": 500}], "payment": None}
        submit(program, 0, order_id="WEB-2001", email="customer@example.com", **paid)
        with program.running("worker"), program.running("relay"), program.running("projector"):
            await_that(lambda: "SHIPPING_LABEL" in run(program, "attention list --json").out, interval_s=0.2)
            assert "needs the weight; the HS code of line 1" in run(program, "attention list --json").out
            assert "WEB-2001" in run(program, MONITORING.span("orderwright alerts --once"), code=1).out
            run(program, LABELS.blocks("sh")[0])
            await_that(lambda: orders_with(database, "LabelPurchased"))
            await_that(lambda: program.call("parcels", "shipped", "WEB-2001").code == 0, interval_s=0.2)
            await_that(lambda: mailbox.messages)
    assert carrier.bought()[-1]["from_address"]["name"] == "Example Shop"
    assert mailbox.recipients == ["customer@example.com"]
    assert mailbox.messages[0]["From"].addresses[0].display_name == "Tea & Co."


def test_the_fake_stripe_starts_and_a_copied_database_gets_its_own_id(tmp_path, database):
    port = str(reserve_port())
    _program, *arguments = shlex.split(REHEARSAL.blocks("sh")[0].replace("12111", port))
    (tmp_path / "stripe").write_text(SECRET_KEY, encoding="utf-8")
    (tmp_path / "orderwright.toml").write_text(STRIPE.blocks("toml")[0].replace("/run/secrets/", ""), encoding="utf-8")
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_STRIPE_URL": f"http://127.0.0.1:{port}"})
    with psycopg.connect(database) as connection:
        assert connection.execute(STRIPE.span("UPDATE installation")).rowcount == 1
    with Program(tmp_path, {}).running(*arguments):
        await_that(lambda: program.call("reconcile").code == 0, interval_s=0.2)
        assert "test mode" in program.call("doctor", "--all").out
        pay, save = (block.replace("12111", port) for block in REHEARSAL.blocks("sh")[1:])
        decline = pay.replace("payment_method=pm_card_visa", REHEARSAL.span("payment_method=pm_card"))
        payment, declined, card = (
            json.loads(subprocess.run(["sh", "-c", command], capture_output=True, check=True).stdout)
            for command in (pay, decline, save)
        )
        assert declined["error"]["payment_intent"]["id"].startswith("pi_")
        assert (card["customer"][:4], card["id"][:3]) == ("cus_", "pm_")
        assert (payment["status"], payment["amount_capturable"]) == ("requires_capture", 2480)


def both_orders_read_the_payment_first(account):
    """Reproduce the race in 0.1.0: delay each write until both orders have read the unclaimed payment."""
    handle, barrier = account.handler.handle, Barrier(2, timeout=30)

    def delayed(request):
        if request.method == "POST":
            barrier.wait()
        return handle(request)

    return mock.patch.object(account.handler, "handle", delayed)


@pytest.mark.night
def test_the_upgrade_finds_and_holds_an_order_that_shares_a_payment(
    tmp_path, empty_database, stripe_account, simulator
):
    environment = {
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
        "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
        "ORDERWRIGHT_STRIPE_URL": stripe_account.url,
    }
    old, new = checkout_release(SECOND_RELEASE, tmp_path / "old", environment), Program(tmp_path, environment)
    run(old, "migrate up")
    payment = {"token": stripe_account.paid(500)}
    assert old.call("submit", "-", stdin=b"\n".join(order_line(n, payment=payment) for n in (1, 2))).code == 0
    with both_orders_read_the_payment_first(stripe_account), old.running("worker") as worker:
        await_that(lambda: orders_with(empty_database, "Authorized") == ["A-1", "A-2"], worker.log.read_text)
        worker.stop()

    run(new, "migrate up")
    report = run(new, "reconcile --json", code=1)
    [shared] = [row["order_id"] for row in report.json() if "payment of another order" in row.values()]
    run(new, f"orders hold {shared} --reason OTHER")
    run(new, "stock receive MAIN TEA 2 --delivery D-1")
    with new.running("worker"), new.running("relay"):
        await_that(lambda: orders_with(empty_database, "OrderClosed"), within_s=60)
        run(new, f"orders cancel {shared} --wait")
    assert orders_with(empty_database, "Captured") == sorted({"A-1", "A-2"} - {shared})
    assert [(intent["status"], intent["amount_received"]) for intent in stripe_account.all("payment_intent")] == [
        ("succeeded", 500)
    ]
    assert stripe_account.all("refund") == []
