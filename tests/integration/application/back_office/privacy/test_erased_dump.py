"""After an erasure, nothing that a service wrote and no payment detail is in a dump, a log or an output."""

import json
import re
import shlex
import subprocess
from unittest.mock import patch

import pytest
from typer.testing import CliRunner

from orderwright import CustomStep, StepResult
from orderwright import commands as c
from orderwright.domain import outside
from orderwright.domain.errors import Transient
from orderwright.domain.personal import CHECKOUT_PREFIXES
from orderwright.domain.redaction import unredacted
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.infrastructure.embedded.binaries import find_binaries
from orderwright.infrastructure.gateways.providers import PROVIDERS
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.postgres.projections import verify
from tests.kit.custom_steps.erp import fake_erp
from tests.kit.logs import capture_logs
from tests.kit.orders import order_document
from tests.kit.postgres.projections import catch_up, execute

ORDER = order_document(
    "o1",
    {"sku": "CUP", "name": "Engraved cup", "quantity": 1, "amount": 995, "text": "CANARY-engraving " + "x" * 400},
    shipping=0,
    ship_to={"name": "Jürgen Weiß", "street": "Torstraße 1", "city": "Berlin", "country": "DE"},
    token="tok_CANARY-first",
)
TEXTS = {"name", "outage", "engraving", "account", "exception", "risk", "carrier", "capture"}
PAYMENTS = {"first", "second", "surcharge", "iban"}


def engrave(order, _key):
    if order.order_id == "engraving":
        return StepResult.refused(f"{order.results['account']} cannot have {order.lines[0].text}")
    if order.order_id == "exception":
        raise KeyError("CANARY-exception")
    return StepResult.done()


account = CustomStep("account", before="authorize", run=lambda *_: StepResult.done({"number": "CANARY-account"}))
engraving = CustomStep("engraving", before="allocate", run=engrave, personal_data=True)


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def erp(monkeypatch):
    with fake_erp() as server:
        step = CustomStep("erp", before="allocate", run=server.url, when=lambda order: "http" in order.order_id)
        monkeypatch.setitem(globals(), "erp_step", step)
        yield server


@pytest.fixture
def orderwright_settings(erp, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    steps = [f"{__name__}:{name}" for name in ("account", "engraving", "erp_step")]
    return {"custom_steps": steps, "retries": {"step": {"attempts": 2, "base_s": 0.01}}}


def cli(line):
    result = CliRunner().invoke(app, shlex.split(line), catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


def canaries(text):
    """Return the sources of the personal data in the text. The name may be escaped."""
    return set(re.findall(r"CANARY-([a-z]+)", text)) | ({"name"} if "rgen" in text else set())


def dump(pipeline):
    command = [find_binaries().directory / "pg_dump", pipeline.database_url]
    return subprocess.run(command, capture_output=True, check=True, text=True).stdout


def shown(order_ids):
    return "".join(cli(f"orders {verb} {order_id} --json") for order_id in order_ids for verb in ("show", "timeline"))


def cancel_and_erase(pipeline, order_ids):
    for order_id in order_ids:
        if not pipeline.client.get_order(order_id).outcome:
            pipeline.client.execute(c.CancelOrder(order_id))
    pipeline.run_until_idle()
    with patch("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 0):
        cli("customers erase c1 --reason wish --yes")


@pytest.fixture
def pipeline(orderwright_pipeline):  # noqa: F811
    orderwright_pipeline.receive_stock("CUP", 20)
    return orderwright_pipeline


@pytest.fixture
def tokens(monkeypatch):
    """Make three services answer one order each with free text. Return the tokens that the payment gateway gets."""
    call, tokens, errors = GatewayRouter.call, [], [Transient("the bank of CANARY-capture is offline")]

    def talk(router, request, **options):
        match request:
            case outside.AuthorizePayment():
                tokens.append(request.token)
            case outside.AssessRisk(order_id="risk"):
                return outside.RiskVerdict(decision="review", score=80, reasons=("CANARY-risk is on a list",))
            case outside.BuyLabel(fulfillment_id="carrier+1"):
                return outside.Refused(code="no service to CANARY-carrier")
            case outside.CapturePayment() if request.key.startswith("capture") and errors:  # sends no personal data
                raise errors.pop()
        return call(router, request, **options)

    monkeypatch.setattr(GatewayRouter, "call", talk)
    return tokens


@pytest.mark.usefixtures("tokens")
def test_text_from_services_is_shown_only_with_personal_data_and_is_erased(pipeline, erp):
    client, order_ids = pipeline.client, ["http-1", "http-2", "engraving", "exception", "risk", "carrier", "capture"]
    erp.replies += [(422, rb'{"error": "J\u00fcrgen has no credit"}'), (400, b"CANARY-outage")]
    with capture_logs() as logs:
        for order_id in order_ids:
            client.submit(ORDER | {"order_id": order_id})
            pipeline.run_until_idle()

    ids = [letter.id for letter in client.call("list_dead_letters").items]
    letters = {
        personal: unredacted([client.call("get_dead_letter", dead_letter_id=n, personal_data=personal) for n in ids])
        for personal in (False, True)
    }
    # If an entry has its own text for an exception, only the shop's error tracker gets `exc_info`.
    printed = [entry | {"exc_info": None} if "exception" in entry else entry for entry in logs]
    public = [printed, letters[False], [client.get_order(order_id) for order_id in order_ids], list(client.events())]
    assert canaries(unredacted(public) + cli("attention list") + cli("dlq list") + dump(pipeline)) == set()
    assert canaries(letters[True]) == canaries("".join(cli(f"dlq show {n}") for n in ids)) == {"outage", "exception"}
    assert client.get_order("http-1", personal_data=True).steps[-1].reason == r'{"error": "J\u00fcrgen has no credit"}'
    notes = [json.loads(cli(f"orders show {order_id} --json"))["notes"] for order_id in order_ids]
    assert canaries(unredacted(notes)) == TEXTS

    cancel_and_erase(pipeline, order_ids)
    assert canaries(dump(pipeline) + shown(order_ids) + cli(f"dlq show {ids[0]}")) == set()


def test_payment_tokens_and_paid_by_are_used_as_given_and_are_erased(pipeline, tokens):
    client, lid = pipeline.client, c.NewLine(sku="CUP", quantity=1, amount=500)
    client.submit(ORDER | {"order_id": "A"})
    pipeline.run_until_idle()
    client.submit(ORDER | {"order_id": "B"})
    assert client.execute(c.ChangePaymentToken("B", token="tok_CANARY-first")).status == "no_change"
    client.execute(c.ChangePaymentToken("B", token="tok_CANARY-second"))
    client.execute(c.HoldOrder("B"))
    for payment in ({"paid_by": "Transfer from CANARY-iban"}, {"payment": "tok_CANARY-surcharge"}):
        client.execute(c.EditOrder("B", add=[lid], **payment))
        pipeline.run_until_idle()
    client.execute(c.ReleaseOrder("B"))
    pipeline.run_until_idle()

    assert client.get_order("B").outcome == "delivered"
    assert sorted(tokens) == ["tok_CANARY-first", "tok_CANARY-second", "tok_CANARY-surcharge"]
    assert json.loads(cli("orders show B --json"))["settled"] == [{"by": "Transfer from CANARY-iban", "amount": 500}]
    assert canaries(shown("B")) >= PAYMENTS
    assert canaries(dump(pipeline) + unredacted(list(client.events()))) == set()

    cancel_and_erase(pipeline, "AB")
    assert canaries(dump(pipeline) + shown("AB")) == set()


def test_every_token_of_a_checkout_payment_stays_readable_for_the_business_rules():
    prefixes = {prefix for provider in PROVIDERS for prefix in provider.checkout_prefixes or ()}
    assert prefixes == set(CHECKOUT_PREFIXES)


def test_an_erasure_removes_the_names_of_the_customers_lines_and_a_replay_does_not_restore_them(pipeline):
    def names():
        catch_up(pipeline.database_url)
        assert verify(pipeline.database_url, ["overview"]) == []  # it compares the tables with a replay
        query = "SELECT sku, name FROM product_names_v1 UNION SELECT sku, name FROM product_languages_v1 ORDER BY 1"
        return execute(pipeline.database_url, query)

    pipeline.client.submit(ORDER)
    other = order_document("o2", {"sku": "POT", "name": "Teapot", "quantity": 1, "amount": 995})
    pipeline.client.submit(other | {"customer_id": "c2"})
    pipeline.run_until_idle()
    assert names() == [("CUP", "Engraved cup"), ("POT", "Teapot")]
    cancel_and_erase(pipeline, ["o1"])
    assert names() == [("CUP", ""), ("POT", "Teapot")]
