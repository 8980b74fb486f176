"""Simulated payment and shipping never act on a live provider or a real shop, unless the operator asks for it.

The keys are made up, and no test reaches the `.invalid` hosts: a process must refuse before it connects.
"""

import json
import socket
from contextlib import ExitStack

import pytest
from typer.testing import CliRunner

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured, Transient
from orderwright.domain.outside import TrackParcel
from orderwright.entrypoints.bootstrap.external_services import Gateway
from orderwright.entrypoints.cli.exit_codes import FAILED, REFUSED
from orderwright.entrypoints.cli.registry import app
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.simulator import Simulator

CLOSED = f"http://{CLOSED_ADDRESS}"
SHOP = {"shops": {"main": {"platform": "woocommerce", "url": "https://shop.invalid", "key": "k", "secret": "s"}}}
STRIPE = {"payment_service": "stripe", "stripe_secret_key": "sk_live_madeup", "stripe_url": "https://stripe.invalid"}
EASYPOST = {
    "carrier_service": "easypost",
    "easypost_api_key": "EZAKmadeup",
    "easypost_url": "https://easypost.invalid",
    "warehouse_service": "manual",
}
STAFF = {"carrier_service": "manual", "warehouse_service": "manual"}
TEST_STRIPE = STRIPE | {"stripe_secret_key": "sk_test_madeup"}
TEST_EASYPOST = EASYPOST | {"easypost_api_key": "EZTKmadeup"}
MAIL = {"mail_service": "smtps://shop@mail.invalid"}
IN_PROCESS = "orderwright.infrastructure.gateways.inprocess:StatelessServices"


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    simulator = Simulator(tmp_path_factory.mktemp("simulator"))
    yield simulator.url
    simulator.stop()


@pytest.fixture(autouse=True)
def _only_loopback(monkeypatch, tmp_path):
    """Fail on the lookup of any other host, before it leaves this process."""
    lookup, others = socket.getaddrinfo, []

    def guarded(host, *arguments, **options):
        if host != "127.0.0.1":
            others.append(host)
            raise socket.gaierror
        return lookup(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", guarded)
    monkeypatch.setenv("NO_PROXY", "*")
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.chdir(tmp_path)
    yield
    assert not others


def gateway(values, stack=None):
    return Gateway(load(values, environment={})[0], stack or ExitStack())


def invoke(command, values):
    values = {"database_url": f"postgresql://{CLOSED_ADDRESS}/none", **values}
    variables = {
        f"ORDERWRIGHT_{name.upper()}": value if isinstance(value, str) else json.dumps(value)
        for name, value in values.items()
    }
    return CliRunner().invoke(app, command.split(), env=variables)


@pytest.mark.parametrize(
    ("values", "forbidden"),
    [
        ({}, ()),
        (SHOP, ("payment", "carrier")),
        (STRIPE, ("carrier",)),
        (STRIPE | {"stripe_secret_key": "rk_live_madeup"}, ("carrier",)),
        (STRIPE | {"stripe_secret_key": "sk_test_madeup"}, ()),
        (STRIPE | {"payment_service": ""}, ()),
        (STRIPE | STAFF, ()),
        (STRIPE | {"carrier_service": IN_PROCESS}, ("carrier",)),
        (EASYPOST, ("payment",)),
        (EASYPOST | {"easypost_api_key": "withoutprefix"}, ("payment",)),
        (EASYPOST | {"easypost_api_key": "EZTKmadeup"}, ()),
        (EASYPOST | STRIPE, ()),
        (EASYPOST | STRIPE | {"stripe_secret_key": "sk_test_madeup", "stripe_url": CLOSED}, ("payment",)),
        (SHOP | {"allow_simulated": "payment"}, ("carrier",)),
        (SHOP | {"allow_simulated": "payment,carrier"}, ()),
        ({"shops": {"main": SHOP["shops"]["main"] | {"url": CLOSED}}}, ()),
    ],
)
def test_only_simulated_payment_or_shipping_with_a_live_connection_is_forbidden(url, values, forbidden):
    assert gateway({"gateway_url": url, **values}).simulated_services().forbidden == forbidden


@pytest.mark.parametrize(
    ("stripe_url", "simulated"), [(STRIPE["stripe_url"], ()), (CLOSED, ("payment",))], ids=["remote", "loopback"]
)
def test_stripe_with_a_test_key_is_simulated_only_on_this_host(stripe_url, simulated):
    values = STRIPE | STAFF | {"stripe_secret_key": "sk_test_madeup", "stripe_url": stripe_url}
    assert gateway(values).simulated_services().simulated == simulated


class CustomPayments:
    """The factory of a custom provider in test mode."""

    def __init__(self, *_arguments):
        pass

    def mode(self):
        return "test"


@pytest.mark.parametrize(
    ("values", "forbidden"),
    [
        (TEST_STRIPE | EASYPOST, "payment"),
        (STRIPE | TEST_EASYPOST, "carrier"),
        (SHOP | TEST_STRIPE | STAFF, "payment"),
        (EASYPOST | {"payment_service": f"{__name__}:CustomPayments"}, "payment"),
        (MAIL, "payment, carrier"),
        (MAIL | TEST_STRIPE, "carrier"),
    ],
)
def test_test_modes_and_real_mail_are_refused_in_a_mix_unless_allowed(url, values, forbidden):
    values = {"gateway_url": url, **values}
    with pytest.raises(Misconfigured, match=f"add {forbidden} to `allow_simulated`"):
        gateway(values).refuse_harmful_simulation()
    gateway(values | {"allow_simulated": forbidden.replace(" ", "")}).refuse_harmful_simulation()


@pytest.mark.parametrize(
    "values",
    [MAIL | TEST_STRIPE | TEST_EASYPOST, MAIL | STRIPE | EASYPOST, {"mail_service": f"smtp://{CLOSED_ADDRESS}"}],
    ids=["rehearsal", "production", "local mail server"],
)
def test_a_consistent_installation_is_not_refused(url, values):
    gateway({"gateway_url": url, **values}).refuse_harmful_simulation()


def test_one_simulated_warehouse_is_enough_to_refuse(url):
    warehouses = [{"id": "BERLIN"}, {"id": "LEEDS", "service": url}]
    with pytest.raises(Misconfigured, match=r"a live stripe key; .* add warehouse to `allow_simulated`"):
        gateway(STRIPE | STAFF | {"warehouses": warehouses}).refuse_harmful_simulation()


@pytest.mark.parametrize(
    "command",
    [
        *("worker", "relay", "projector", "intake", "keeper", "webhook-sender", "shop-sync", "dev"),
        *("run --port 0", "web --port 0", "dev --sync-shops", "shops sync main", "shops sync main --dry-run"),
    ],
)
def test_every_process_refuses_before_it_connects(url, command):
    result = invoke(command, SHOP | STRIPE | {"gateway_url": url})
    assert result.exit_code == REFUSED, result.output
    assert "a live stripe key and the shop main" in result.output
    assert "madeup" not in result.output


def test_a_process_that_bypasses_the_cli_gets_no_adapters(url):
    with pytest.raises(Misconfigured, match="these services are simulated: carrier"):
        gateway(STRIPE | {"gateway_url": url}).router(None, None)


def test_commands_know_that_dev_simulates_the_unconfigured_services_even_after_it_has_stopped():
    assert not gateway(SHOP).simulated_services().forbidden
    assert invoke("dev", SHOP).exit_code == REFUSED
    assert invoke("shops sync main", SHOP).exit_code == REFUSED


@pytest.mark.parametrize("command", ["doctor --json", "shops check main --json"])
def test_the_checks_name_the_simulated_services_without_connecting(url, command):
    result = invoke(command, SHOP | STRIPE | {"gateway_url": url})
    [finding] = [each for each in json.loads(result.stdout) if each["check"] == "simulated services"]
    assert (result.exit_code, finding["state"]) == (FAILED, "fail")
    assert finding["why"].startswith("carrier, mail, risk;")


def test_a_simulator_that_starts_after_the_worker_refuses_its_calls(simulator):
    simulator.stop()
    with ExitStack() as stack:
        router = gateway(SHOP | {"gateway_url": simulator.url}, stack).router(None, None)
        simulator.restart()
        with pytest.raises(Transient, match="this service is simulated"):
            router.carrier.track(TrackParcel(tracking="1Z999"))
