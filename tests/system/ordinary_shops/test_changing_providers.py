"""A shop changes its payment gateway, carrier or warehouse service while orders are open."""

import json
from contextlib import ExitStack, closing
from datetime import timedelta
from math import inf
from pathlib import Path
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from orderwright.adapters import Provider
from orderwright.application.pipeline.order_views import read_views
from orderwright.commands import EditOrder, NewLine
from orderwright.domain.errors import Misconfigured
from orderwright.domain.outside import AuthorizePayment
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.simulator.settings import Behavior
from tests.kit.docs.page import Page
from tests.kit.orders import order_document
from tests.kit.postgres.backups import execute
from tests.kit.program import erasure_log_in
from tests.kit.servers import examplepay
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.simulator import Simulator
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.servers.woocommerce import FakeWooCommerce

CHECK, DISMISS, MERGE = (
    block.replace("orderwright ", "") for block in Page("docs/operations/change-a-provider.md").blocks("sh")
)
MONTH_S = 30 * 86_400
NEVER_MS = 86_400_000
LOST_RESPONSE = {"drop_after": 1.0}
NO_LOOKUPS = {"inquire": {"unavailable": 1.0}}


class Team:
    """An installation with the providers `old` and `new`. `CUP` is in stock, and `POT` is not."""

    def __init__(self, shop, old, new, monkeypatch):
        self.shop = shop
        self.run = shop.run
        self.old = old
        self.new = new
        self._monkeypatch = monkeypatch

    def configure(self, **settings):
        for name, value in settings.items():
            self._monkeypatch.setenv(f"ORDERWRIGHT_{name.upper()}", str(value))

    def deploy(self, **settings):
        self.configure(**settings)
        self.shop.start()
        self.settle()

    def settle(self):
        self.shop.wait(minutes=10, every=timedelta(minutes=5))

    def order(self, order_id, *skus, **fields):
        lines = [{"sku": sku, "quantity": 1, "amount": 1000} for sku in skus]
        Path("order.json").write_text(json.dumps(order_document(order_id, *lines, shipping=0, **fields)))
        self.run("submit order.json")

    def add_cup(self, token):
        edit = EditOrder("A-1", add=[NewLine(sku="CUP", quantity=1, amount=1000)], payment=token)
        self.shop.runtime.handler().execute(edit, actor="staff")
        self.settle()

    def restock(self):
        self.run("stock receive MAIN POT 10 --delivery d2")
        self.settle()

    def dismiss(self):
        self.run(DISMISS)
        self.settle()

    def resolve(self, answer):
        [letter] = self.shop.rows("dlq list")
        self.run(f"dlq resolve {letter['id']} {answer} --reason asked")
        self.settle()

    def view(self, order_id="A-1"):
        return read_views(self.shop.runtime.storage.store(), [order_id])[0]

    def items(self):
        return sorted((item.order_id, str(item.kind)) for item in self.shop.open_items() if item.kind != "unknown_sku")

    def waits(self):
        return self.items() == [("A-1", "provider_change")]

    def providers(self, service):
        return [row["provider"] for row in self.shop.rows("services list") if row["service"] == service]

    def checks(self):
        findings = json.loads(self.run("doctor --json", code=1))
        return {finding["check"]: finding["state"] for finding in findings}


def keys(provider, table):
    return [key for (key,) in provider.rows(f"SELECT key FROM {table} ORDER BY key")]


def other_name(provider):
    return provider.url.replace("127.0.0.1", "localhost")


@pytest.fixture
def team(shop, tmp_path, monkeypatch):
    with ExitStack() as stack:
        providers = []
        for seed in (1, 2):
            (folder := tmp_path / f"provider-{seed}").mkdir()
            providers.append(Simulator(folder, seed=seed, authorization_ttl_s=MONTH_S))
            stack.callback(providers[-1].kill)
        team = Team(shop, *providers, monkeypatch)
        url = team.old.url
        shop.init(
            f"--payment-service {url} --carrier-service {url} --warehouse-service manual --risk-service none "
            f"--mail-service {url}"
        )
        shop.run("stock receive MAIN CUP 10 --delivery d1")
        yield team


@pytest.fixture
def automatic(team):
    """The shop's workers hand each parcel to the carrier."""
    settings = Path("orderwright.toml")
    settings.write_text(settings.read_text().replace('warehouse_service = "manual"', ""))
    return team


@pytest.fixture
def accounts():
    with closing(StripeAccount()) as first, closing(StripeAccount()) as second:
        yield first, second


# --- another payment gateway ---


def test_open_orders_wait_for_their_gateway_and_resume_when_it_is_back(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.order("A-2", "POT")
    team.deploy(payment_service=team.new.url)
    assert team.items() == [("A-1", "provider_change"), ("A-2", "provider_change")]
    assert all(team.new.url in team.run(f"{line} --json") for line in CHECK.splitlines())
    assert team.checks()["changed providers"] == "fail"
    assert "provider-1" in team.shop.dashboard().get("/order/A-1").text

    team.run("orders cancel A-2")
    team.restock()
    team.order("B-1", "CUP")
    assert keys(team.old, "scans") == ["B-1+1:scan:1"]

    team.deploy(payment_service=team.old.url)
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]
    assert keys(team.old, "voids") == ["A-2:void:1"]
    assert keys(team.new, "requests") == ["B-1+1:capture:1", "B-1:auth:1"]
    assert team.items() == []


def test_a_dismissal_moves_only_the_unpaid_goods_to_the_new_gateway(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "CUP", "POT")
    team.deploy(payment_service=team.new.url)
    team.dismiss()
    team.restock()
    assert team.view().order.closed
    assert team.old.summary()["captured"] == team.new.summary()["captured"] == {"EUR": 1000}

    team.run("payments refund A-1 --all")
    team.settle()
    assert team.new.rows("SELECT amount FROM refunds") == [(1000,)]
    assert not any(key.startswith("A-1+1") for key in keys(team.new, "requests"))
    assert ("A-1", "money_owed") in team.items()
    team.run("attention settle A-1 refund-1 --reason 'refunded at the former gateway'")
    assert team.items() == []


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_stripe_order_continues_with_a_payment_at_the_new_account(automatic, accounts, is_cancelled):
    team = automatic
    first, second = accounts
    team.deploy(payment_service="stripe", stripe_url=first.url, stripe_secret_key=SECRET_KEY)
    team.order("A-1", "POT", token=first.paid())
    team.deploy(stripe_url=second.url)
    team.restock()
    team.dismiss()
    assert team.items() == [("A-1", "hold")]
    Path("token").write_text(second.saved_card())
    team.run("orders cancel A-1" if is_cancelled else "orders change A-1 --payment-token-file token")
    team.settle()
    assert team.view().order.closed
    assert sum(intent["amount_received"] for intent in second.all("payment_intent")) == (0 if is_cancelled else 1000)
    assert team.items() == []


def test_the_refund_of_a_closed_order_is_listed_for_staff(automatic):
    team = automatic
    team.deploy(sync_payments=True)
    team.order("A-1", "CUP")
    team.deploy(payment_service=team.new.url)
    assert team.items() == []
    team.run("payments refund A-1 --all")
    assert ("A-1", "money_owed") in team.items()
    assert keys(team.new, "requests") == []


def test_a_parcel_leaves_the_pick_list_until_its_gateway_is_back(team):
    team.deploy()
    team.order("A-1", "CUP")
    team.deploy(payment_service="none")
    assert team.shop.rows("parcels list") == []
    team.deploy(payment_service=team.old.url)
    assert len(team.shop.rows("parcels list")) == 1


def test_goods_that_left_before_the_change_are_listed_as_unpaid(automatic):
    team = automatic
    team.deploy()
    team.run("settings set paused=capture --reason test")
    team.deploy()
    team.order("A-1", "CUP")
    team.deploy(payment_service=team.new.url)
    team.run("settings unset paused --reason test")
    team.deploy()
    assert team.waits()
    team.dismiss()
    assert ("A-1", "unpaid") in team.items()
    team.run("orders collect A-1 --how elsewhere")
    team.settle()
    assert team.view().order.closed
    assert keys(team.new, "requests") == []


def test_a_prepaid_order_ships_without_a_charge_after_a_dismissal(automatic):
    team = automatic
    team.old.behave(prepaid_share=1.0)
    team.deploy(sync_payments=True)
    team.order("A-1", "POT")
    team.deploy(payment_service=team.new.url)
    team.restock()
    assert team.waits()
    team.dismiss()
    assert team.view().order.closed == "delivered"
    assert keys(team.new, "requests") == []


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_stripe", [False, True])
def test_a_decline_of_an_earlier_token_neither_cancels_nor_emails(automatic, accounts, is_stripe):
    team = automatic
    team.deploy()
    team.order("A-0", "CUP")
    team.run("settings set paused=authorize --reason test")
    team.deploy()
    team.order("A-1", "CUP")
    team.new.behave(hard_decline_share=1.0)
    team.deploy(
        payment_service="stripe" if is_stripe else team.new.url,
        stripe_url=accounts[0].url,
        stripe_secret_key=SECRET_KEY,
    )
    team.run("settings unset paused --reason test")
    team.deploy()
    if not is_stripe:
        team.order("B-1", "CUP")
        assert team.view("B-1").order.cancelled
    team.shop.wait(days=4)
    assert team.items() == [("A-1", "hold")]
    assert not team.view().process.emails
    team.run("orders collect A-1 --how elsewhere")
    team.settle()
    assert team.view().order.closed == "delivered"


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("way_out", ["change back", "resolve"])
@pytest.mark.parametrize(
    ("setting", "operation", "table"),
    [
        ("payment_service", "authorize", "authorizations"),
        ("carrier_service", "label", "labels"),
        ("warehouse_service", "pick", "picks"),
    ],
)
def test_a_call_with_an_unknown_outcome_is_not_repeated_elsewhere(team, setting, operation, table, way_out):
    team.deploy(warehouse_service=team.old.url)
    team.old.behave(faults_of={operation: LOST_RESPONSE, **NO_LOOKUPS})
    team.order("A-1", "CUP")
    team.old.behave(faults_of={})
    team.deploy(**{setting: team.new.url})
    assert team.waits()
    if way_out == "change back":
        team.deploy(**{setting: team.old.url})
        assert team.view().handed_over()
        assert (len(keys(team.old, table)), keys(team.new, table)) == (1, [])
    else:
        team.dismiss()
        assert keys(team.new, "requests") == []
        team.resolve("--did-not-happen")
        assert len(keys(team.new, table)) == 1


def test_a_resolved_authorization_is_not_repeated_until_staff_have_voided_it(automatic):
    team = automatic
    team.deploy()
    team.old.behave(faults_of={"authorize": LOST_RESPONSE, **NO_LOOKUPS})
    team.order("A-1", "CUP")
    team.deploy(payment_service=team.new.url)
    team.dismiss()
    team.resolve("--happened --reference auth_1")
    assert team.waits()
    assert keys(team.new, "requests") == keys(team.old, "scans") == []


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("hours", [0, 2])
def test_an_authorization_that_staff_have_voided_is_replaced_even_if_its_gateway_is_back(automatic, hours):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.deploy(payment_service=team.new.url)
    team.dismiss()
    team.shop.wait(hours=hours)
    team.deploy(payment_service=team.old.url)
    team.restock()
    assert team.old.rows("SELECT key FROM authorizations WHERE captured > 0") == [("A-1:auth:2",)]


def test_without_a_gateway_a_dismissed_order_waits_for_a_payment_made_elsewhere(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.deploy(payment_service="none")
    team.dismiss()
    team.restock()
    assert team.items() == [("A-1", "hold")]
    team.run("orders collect A-1 --how elsewhere")
    team.settle()
    assert team.view().order.closed == "delivered"


def test_a_pending_refund_and_a_late_checkout_of_the_former_account_are_listed(automatic, accounts):
    team = automatic
    first, second = accounts
    team.deploy(payment_service="stripe", stripe_url=first.url, stripe_secret_key=SECRET_KEY)
    team.order("A-1", "CUP", token=first.paid(card="pm_card_pendingRefund"))
    team.run("payments refund A-1 --all")
    team.deploy(stripe_url=second.url)
    team.order("A-2", "CUP", token=first.paid())
    team.shop.wait(hours=7)
    assert team.items() == [("A-1", "provider_change"), ("A-2", "hold")]
    team.dismiss()
    team.shop.wait(hours=7)
    assert team.shop.rows("jobs list --order A-1") == []


def test_workers_with_two_gateways_send_each_capture_to_its_own(automatic):
    team = automatic
    team.deploy()
    team.order("A-0", "POT")
    team.configure(payment_service=team.new.url)
    team.shop.start_worker()
    for number in range(1, 5):
        team.shop.workers.reverse()
        team.order(f"A-{number}", "POT")
    team.restock()
    for provider in (team.old, team.new):
        team.deploy(payment_service=provider.url)
        assert len(keys(provider, "authorizations")) == len(keys(provider, "captures")) > 0
    assert len(keys(team.old, "scans")) == len(keys(team.old, "captures") + keys(team.new, "captures")) == 5


def test_recovery_leaves_the_orders_of_another_gateway_unchecked(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.deploy(payment_service=team.new.url)
    team.order("B-1", "POT")
    erasure_log_in(Path.cwd())
    team.run("recover --yes", code=4)
    assert [team.view(order_id).process.recovery.checks for order_id in ("A-1", "B-1")] == [0, 1]
    team.deploy(payment_service=team.old.url)
    team.restock()
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]


# --- the same provider ---


def test_an_unchanged_installation_makes_no_lookup_and_stores_no_assignment(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.deploy()
    team.restock()
    assert team.view().order.closed
    assert "inquire" not in {row["operation"] for row in team.old.rates()}
    assert not team.view().process.providers.assigned


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("have_keys_expired", [False, True])
def test_the_same_providers_under_a_new_url_need_no_person(team, have_keys_expired):
    services = ("payment", "carrier", "warehouse")
    team.old.behave(drop_offs=True)
    team.shop.clock.advance(timedelta(days=-8))  # the simulator dates its statement by the real clock
    team.deploy(warehouse_service=team.old.url)
    team.order("A-1", "CUP", "POT")
    if have_keys_expired:
        team.old.behave(inquiry_ttl_s=0.001)
        team.shop.wait(days=2)
    team.deploy(**{f"{service}_service": other_name(team.old) for service in services})
    team.restock()
    assert [team.providers(service) for service in services] == [[0, 0]] * 3
    assert team.old.summary()["captured"] == {"EUR": 2000}
    assert team.view().process.providers.detections == 0


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_first", [False, True])
def test_a_corrected_url_needs_no_person(automatic, is_first):
    team = automatic
    team.new.kill()
    if not is_first:
        team.deploy()
        team.order("A-0", "CUP")
    team.deploy(payment_service=team.new.url)
    team.order("A-1", "CUP")
    team.settle()
    team.deploy(payment_service=team.old.url)
    assert team.view().order.closed == "delivered"
    assert team.providers("payment") == [0]


def test_a_new_option_of_a_custom_adapter_needs_no_person(automatic):
    team = automatic
    with examplepay.sandbox() as sandbox:
        team.configure(provider_examplepay_url=sandbox.url, provider_examplepay_api_key="test_key")
        team.deploy(payment_service="examplepay:PROVIDER", sync_payments=True, provider_examplepay_webhook_secret="1")
        team.order("A-1", "POT", token=sandbox.account.checkout(1000, captured=False)["id"])
        team.deploy(provider_examplepay_webhook_secret="2")
        assert team.providers("payment") == [0, 0]


def test_nothing_ships_while_a_new_connection_does_not_answer(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.old.behave(faults_of=NO_LOOKUPS)
    team.deploy(payment_service=other_name(team.old))
    team.restock()
    assert keys(team.old, "scans") == []
    team.old.behave(faults_of={})
    team.order("B-1", "CUP")
    team.settle()
    assert len(keys(team.old, "captures")) == 2


def test_two_connections_from_before_the_first_order_are_recognized_later(automatic):
    team = automatic
    team.deploy()
    team.deploy(payment_service=other_name(team.old))
    team.order("A-1", "POT")
    team.deploy(payment_service=team.old.url)
    team.restock()
    assert team.view().order.closed
    assert team.view().process.providers.detections == 0


def test_a_decline_is_final_if_no_former_gateway_has_a_payment(automatic):
    team = automatic
    team.run("settings set paused=authorize --reason test")
    team.deploy()
    team.order("A-1", "CUP")
    team.old.behave(hard_decline_share=1.0)
    team.deploy(payment_service=other_name(team.old))
    team.run("settings unset paused --reason test")
    team.deploy()
    assert team.view().order.cancelled


def test_an_operator_merges_a_provider_that_has_forgotten_its_requests(automatic):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.old.behave(inquiry_ttl_s=0.001)
    team.deploy(payment_service=other_name(team.old))
    team.run("services merge payment 0 1", code=2)
    team.run("services merge payment 0 1 --dry-run")
    team.restock()
    assert team.waits()
    team.run(MERGE)
    team.settle()
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]


@pytest.fixture
def key_file(automatic, accounts):
    """Return the file with the running shop's Stripe key. A key that ends in `Other` selects the second account."""
    first, second = accounts
    handle = first.handler.handle
    first.handler.handle = lambda request: (
        second.handler.handle(request) if request.headers["authorization"].endswith("Other") else handle(request)
    )
    key_file = Path("stripe-key")
    key_file.write_text(SECRET_KEY)
    automatic.deploy(payment_service="stripe", stripe_url=first.url, stripe_secret_key_file=key_file)
    return key_file


def test_a_reread_stripe_key_stops_orders_only_if_it_has_another_account(team, accounts, key_file):
    first, second = accounts
    team.order("A-1", "POT", token=first.paid())
    key_file.write_text(f"{SECRET_KEY}Rotated")
    team.settle()
    assert team.view().process.providers.detections == 0

    key_file.write_text(f"{SECRET_KEY}Other")
    team.restock()
    team.order("B-1", "CUP", token=second.paid())
    assert team.waits()
    assert team.providers("payment") == [0, 0, 2]

    key_file.write_text(f"{SECRET_KEY}Third")
    team.settle()
    assert [[intent["amount_received"] for intent in each.all("payment_intent")] for each in accounts] == [[1000]] * 2


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_queued", [False, True], ids=["before the worker notices", "after the worker notices"])
def test_a_charge_in_flight_is_not_sent_with_the_key_of_another_account(team, accounts, key_file, is_queued):
    first, second = accounts
    team.order("A-0", "CUP", token=first.paid())
    [worker] = team.shop.workers
    submit = worker.calls.submit

    def change_key_and_submit(call):
        if isinstance(call.request, AuthorizePayment):
            worker.calls.submit = submit
            key_file.write_text(f"{SECRET_KEY}Other")
            worker.calls._inline_elapsed_s = inf if is_queued else 0  # a queued call starts in the next iteration
        submit(call)

    worker.calls.submit = change_key_and_submit
    team.order("A-1", "CUP", token=second.saved_card())
    team.settle()
    assert list(second.all("payment_intent")) == []
    assert team.waits()


# --- a custom adapter without status lookups ---


@pytest.fixture
def install(automatic, monkeypatch):
    """Return a function that deploys a custom provider with this `inquire`, and returns the provider's services."""

    def deploy(service, inquire, **fields):
        services = InProcessServices(Behavior(authorization_ttl_s=MONTH_S, transit_ms=NEVER_MS))
        complete = services.payments if service == "payment" else services.carrier
        methods = {name: getattr(complete, name) for name in dir(complete) if not name.startswith(("_", "inquire"))}
        adapter = SimpleNamespace(**methods)
        if inquire:
            adapter.inquire = inquire
        provider = Provider(name="own", service=service, build=lambda _: adapter, checkout_prefixes=(), **fields)
        monkeypatch.setitem(globals(), "PROVIDER", provider)
        automatic.deploy(**{f"{service}_service": f"{__name__}:PROVIDER"}, provider_own_merchant="m1")
        return services

    return deploy


def not_implemented(_request):
    raise NotImplementedError


def finds_nothing(_request):
    return None


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("inquire", [not_implemented, finds_nothing, None])
def test_without_lookups_new_orders_continue_and_a_merge_resumes_the_others(team, install, inquire):
    services = install("payment", inquire)
    team.order("A-1", "POT")
    team.deploy(provider_own_timeout=9)
    team.restock()
    team.order("B-1", "CUP")
    assert keys(team.old, "scans") == ["B-1+1:scan:1"]
    [item] = team.shop.open_items()
    assert "services merge" in item.action

    team.run(MERGE)
    team.settle()
    assert list(services.simulator.ledger.sql("SELECT amount FROM captures")) == [(1000,)] * 2
    assert team.items() == []


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize(("inquire", "way_out"), [(finds_nothing, "merge"), (not_implemented, "change back")])
def test_doctor_reports_an_untracked_parcel_until_its_tracking_resumes(team, install, inquire, way_out):
    team.configure(provider_own_timeout=5)
    install("carrier", inquire)
    team.order("A-1", "CUP")
    team.deploy(provider_own_timeout=9)
    assert team.checks().get("former carrier") == "warn"

    if way_out == "merge":
        team.run(MERGE.replace("payment", "carrier"))
    else:
        team.deploy(provider_own_timeout=5)
    assert "former carrier" not in team.checks()
    team.shop.wait(days=2)
    assert team.view().order.closed == "delivered"


def test_only_the_options_that_name_the_account_can_change_the_provider(team, install):
    install("payment", not_implemented, account_options=("merchant",))
    team.order("A-1", "POT")
    team.deploy(provider_own_timeout=9, provider_own_api_key="rotated")
    assert (team.providers("payment"), team.items()) == ([0], [])
    team.deploy(provider_own_merchant="m2")
    assert team.waits()


def test_a_worker_does_not_start_without_an_option_that_names_the_account(install):
    with pytest.raises(Misconfigured, match="merchant_id"):
        install("payment", not_implemented, account_options=("merchant_id",))


# --- another carrier or warehouse service ---


def test_a_parcel_gets_a_label_from_the_new_carrier_after_a_dismissal(automatic):
    team = automatic
    team.run("settings set paused=hand_over --reason test")
    team.deploy()
    team.order("A-1", "CUP")
    team.deploy(carrier_service=team.new.url)
    team.run("settings unset paused --reason test")
    team.deploy()
    assert team.waits()
    team.dismiss()
    assert keys(team.new, "requests") == ["A-1+1:label:2", "A-1+1:scan:1"]
    assert team.view().order.closed == "delivered"


def test_a_parcel_in_transit_is_not_tracked_elsewhere_and_delays_no_other(automatic):
    team = automatic
    team.old.behave(transit_ms=NEVER_MS)
    team.deploy()
    team.order("A-1", "CUP", "POT")
    team.deploy(carrier_service=team.new.url)
    team.restock()
    assert [parcel.delivered for parcel in team.view().fulfillments.values()] == [False, True]
    assert team.items() == []
    assert team.checks()["former carrier"] == "warn"
    team.run("orders parcel A-1 1 delivered")
    assert "former carrier" not in team.checks()
    assert team.view().order.closed == "delivered"


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("way_out", ["change back", "dismiss"])
def test_a_cancellation_waits_for_the_easypost_account_of_its_label(team, way_out):
    with closing(FakeEasyPost()) as first, closing(FakeEasyPost()) as second:
        team.deploy(**first.settings("MAIN"), parcel_size_cm="30x20x10")
        address = {"name": "A Customer", "street": "1 Main St", "city": "Reno", "region": "NV", "postal_code": "89501"}
        team.order("A-1", "CUP", ship_to=address | {"country": "US"})
        team.deploy(easypost_url=second.url)
        assert team.items() == []  # staff can still ship with the label
        team.run("orders cancel A-1")
        assert ("A-1", "provider_change") in team.items()
        if way_out == "dismiss":
            team.dismiss()
        else:
            team.deploy(easypost_url=other_name(first))
        assert team.view().order.closed
        assert bool(first.bought()[0].get("refund_status")) == (way_out == "change back")


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("has_shipped", [False, True])
def test_a_pick_moves_only_after_staff_confirm_its_cancellation(team, has_shipped):
    def warehouses(provider):
        return json.dumps([{"id": "MAIN", "service": provider.url, "buys_labels": True}])

    team.old.behave(pick_ms=NEVER_MS)
    team.deploy(warehouses=warehouses(team.old))
    team.order("A-1", "CUP")
    team.deploy(warehouses=warehouses(team.new))
    assert team.waits()
    if has_shipped:
        team.run("parcels shipped A-1 --tracking T1 --yes")
    else:
        team.dismiss()
        assert keys(team.new, "requests") == []
        team.resolve("--happened")
    assert keys(team.new, "picks") == ([] if has_shipped else ["A-1+1:pick:2"])
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]
    assert team.items() == []


def test_a_pick_resumes_when_its_removed_service_is_back(team):
    team.old.behave(pick_ms=NEVER_MS)
    team.deploy(warehouse_service=team.old.url)
    team.order("A-1", "CUP")
    team.deploy(warehouse_service="manual")
    assert team.waits()
    team.deploy(warehouse_service=team.old.url)
    assert team.items() == []


# --- together with other features ---


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("answer", ["--did-not-happen", "--happened --reference R1"])
def test_a_return_label_with_an_unknown_outcome_is_not_bought_twice(automatic, answer):
    team = automatic
    team.deploy()
    team.order("A-1", "CUP")
    team.old.behave(faults_of={"label": LOST_RESPONSE, **NO_LOOKUPS})
    team.run("returns create A-1 --all --label")
    team.deploy(carrier_service=team.new.url)
    assert ("A-1", "provider_change") in team.items()
    team.dismiss()
    assert keys(team.new, "requests") == []
    team.resolve(answer)
    assert len(keys(team.new, "labels")) == (answer == "--did-not-happen")
    assert team.items() == []


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_captured", [False, True])
def test_an_edits_capture_with_an_unknown_outcome_is_not_repeated_elsewhere(automatic, is_captured):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.old.behave(faults_of={"capture": LOST_RESPONSE, **NO_LOOKUPS})
    team.add_cup("tok_second")
    team.deploy(payment_service=team.new.url)
    team.dismiss()
    team.resolve("--happened --reference cap_1" if is_captured else "--did-not-happen")
    team.restock()
    assert keys(team.new, "requests") == keys(team.old, "scans") == []
    team.run(DISMISS.replace("provider-1", "provider-2"))
    team.settle()
    assert team.view().order.closed == "delivered"
    assert team.view().order.edits[0].status == ("applied" if is_captured else "refused")
    assert team.new.summary()["captured"] == {"EUR": 1000}


def test_an_edit_that_was_paid_at_the_former_account_is_refused_and_listed(automatic, accounts):
    team = automatic
    first, second = accounts
    team.deploy(payment_service="stripe", stripe_url=first.url, stripe_secret_key=SECRET_KEY)
    team.order("A-1", "POT", token=first.paid())
    team.deploy(stripe_url=second.url)
    team.add_cup(first.paid())
    team.dismiss()
    assert team.items() == [("A-1", "edit")]
    [item] = [item for item in team.shop.open_items() if item.kind == "edit"]
    assert "EUR 10.00" in item.action


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("way_out", ["change back", "dismiss"])
def test_a_customer_can_be_erased_once_the_wait_has_ended(automatic, way_out):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    team.deploy(payment_service=team.new.url)
    team.run("orders cancel A-1")
    team.run("customers erase c1 --reason requested --yes", code=3)
    if way_out == "dismiss":
        team.dismiss()
    else:
        team.deploy(payment_service=team.old.url)
    assert team.view().order.closed
    team.run("customers erase c1 --reason requested --yes")
    assert (len(keys(team.old, "voids")), keys(team.new, "requests")) == (way_out == "change back", [])


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_same", [False, True])
def test_a_gateway_is_recognized_by_the_payment_of_an_erased_customer(automatic, is_same):
    team = automatic
    team.deploy()
    team.order("A-1", "CUP")
    team.run("customers erase c1 --reason requested --yes")
    team.deploy(payment_service=other_name(team.old) if is_same else team.new.url)
    team.run("payments refund A-1 --all")
    team.settle()
    assert (len(keys(team.old, "refunds")), keys(team.new, "requests")) == (is_same, [])
    assert (("A-1", "money_owed") in team.items()) != is_same


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("has_gateway", [False, True])
def test_an_order_that_a_connected_shop_has_charged_does_not_wait_for_a_gateway(team, has_gateway):
    with closing(FakeWooCommerce()) as store:
        store.add_product("POT", price=1000, stock=10)
        team.deploy(payment_service=team.old.url if has_gateway else "none")
        order = import_order(team, store, "POT")
        team.deploy(payment_service=team.new.url, carrier_service=team.new.url)
        team.restock()
        [parcel] = team.shop.rows("parcels list")
        team.run(f"parcels shipped {parcel['order_id']}")
        team.run("shops sync main")
        assert (len(store.reports(order)), team.items()) == (1, [])
        assert keys(team.old, "authorizations") == keys(team.new, "authorizations") == []


def test_a_connected_shops_cancellation_stops_a_parcel_with_a_former_carriers_label(team):
    with closing(FakeWooCommerce()) as store:
        store.add_product("CUP", price=1000, stock=10)
        team.deploy()
        order = import_order(team, store, "CUP")
        [parcel] = team.shop.rows("parcels list")
        team.deploy(carrier_service=team.new.url)
        store.advance(60)
        store.cancel(order)
        team.run("shops sync main")
        assert team.shop.rows("parcels list") == []
        team.run(DISMISS.replace("A-1", parcel["order_id"]))
        team.settle()
        assert team.view(parcel["order_id"]).order.closed
        assert keys(team.new, "requests") == []


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("is_cancelled_first", [False, True])
def test_the_open_order_of_a_disconnected_shop_is_held_until_staff_release_it(team, is_cancelled_first):
    with closing(FakeWooCommerce()) as store:
        store.add_product("CUP", price=1000, stock=10)
        team.deploy()
        order = import_order(team, store, "CUP")
        store.advance(60)
        store.cancel(order)
        if is_cancelled_first:
            team.run("shops sync main")
        team.deploy(shops="{}")
        team.run("shops disconnect main")
        assert team.shop.rows("parcels list") == []
        held = team.shop.rows("attention list --kind hold")
        assert len(held) == (0 if is_cancelled_first else 1)
        for item in held:
            team.run(f"orders release '{item['order_id']}' --name disconnected-shop")
        assert len(team.shop.rows("parcels list")) == len(held)


def test_an_unreadable_order_does_not_keep_a_shop_from_being_disconnected(team):
    with closing(FakeWooCommerce()) as store:
        store.add_product("CUP", price=1000, stock=10)
        team.deploy()
        team.order("A-1", "CUP")
        import_order(team, store, "CUP")
        team.deploy(shops="{}")
        execute(
            team.shop.database_url,
            """INSERT INTO events (stream, version, type, schema, data, meta)
            SELECT stream, max(version) + 1, 'New', 1, '{}', '{}' FROM events WHERE stream = 'order-A-1' GROUP BY 1""",
        )
        result = CliRunner().invoke(app, ["shops", "disconnect", "main"])
        assert (result.exit_code, "could not check the order A-1" in result.stderr) == (0, True)
        assert execute(team.shop.database_url, "SELECT data ->> 'name' FROM events WHERE type = 'HoldPlaced'") == [
            ("disconnected-shop",)
        ]


def import_order(team, store, sku):
    team.configure(shops=json.dumps({"main": store.settings()}))
    order = store.checkout({sku: 1})
    team.run(f"shops sync main --since {store.now - timedelta(days=1):%Y-%m-%d}")
    return order


# --- a change in the same deploy as the upgrade from 0.7.0 ---


def upgrade(team, **settings):
    """Restart without stored connections, because 0.7.0 stored none."""
    with team.shop.runtime.storage.store().pool.connection() as connection:
        connection.execute("DELETE FROM provider_connections")
    team.deploy(**settings)


@pytest.mark.parametrize("has_gateway", [True, False])
@pytest.mark.night
def test_at_an_upgrade_a_backorder_waits_until_its_gateway_is_back(automatic, has_gateway):
    team = automatic
    team.deploy()
    team.order("A-1", "POT")
    upgrade(team, payment_service=team.new.url if has_gateway else "none")
    team.restock()
    assert keys(team.old, "scans") == []
    assert team.waits()

    team.deploy(payment_service=team.old.url)
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]
    assert team.items() == []


@pytest.mark.night
def test_at_an_upgrade_a_backorder_waits_until_its_stripe_account_is_back(automatic, accounts):
    team = automatic
    first, second = accounts
    team.deploy(payment_service="stripe", stripe_url=first.url, stripe_secret_key=SECRET_KEY)
    team.order("A-1", "POT", token=first.paid())
    upgrade(team)
    assert team.providers("payment") == [0]

    upgrade(team, stripe_url=second.url)
    team.restock()
    team.order("B-1", "CUP", token=second.paid())
    assert keys(team.old, "scans") == ["B-1+1:scan:1"]

    team.deploy(stripe_url=first.url)
    assert [[intent["amount_received"] for intent in each.all("payment_intent")] for each in accounts] == [[1000]] * 2


@pytest.mark.parametrize("service", ["carrier", "warehouse"])
@pytest.mark.night
def test_at_an_upgrade_another_shipping_service_gets_its_own_number(team, service):
    team.old.behave(pick_ms=NEVER_MS)
    team.deploy(warehouse_service=team.old.url)
    team.order("A-1", "CUP")
    upgrade(team, **{f"{service}_service": team.new.url})
    assert (team.providers(service), team.providers("payment")) == ([0, 1], [0])


@pytest.mark.parametrize("behavior", [{}, {"faults_of": NO_LOOKUPS}, {"inquiry_ttl_s": 0.001}])
@pytest.mark.night
def test_at_an_upgrade_an_unchanged_gateway_needs_no_working_lookup(automatic, behavior):
    team = automatic
    team.shop.clock.advance(timedelta(days=-8))  # the simulator dates its statement by the real clock
    team.deploy()
    team.order("A-1", "POT")
    team.old.behave(**behavior)
    upgrade(team)
    team.restock()
    assert team.providers("payment") == [0]
    assert keys(team.old, "captures") == ["A-1+1:capture:1"]


@pytest.mark.night
def test_at_an_upgrade_an_adapter_without_records_remains_the_first_provider(team):
    stateless = "orderwright.infrastructure.gateways.inprocess:StatelessServices"
    team.deploy(payment_service=stateless, carrier_service="manual")
    team.order("A-1", "CUP")
    assert len(team.shop.rows("parcels list")) == 1
    upgrade(team)
    assert team.providers("payment") == team.providers("carrier") == [0]


@pytest.mark.night
def test_at_an_upgrade_an_old_key_proves_nothing_even_if_its_call_ended_recently(automatic):
    team = automatic
    team.deploy()
    team.old.behave(faults_of={"authorize": LOST_RESPONSE, **NO_LOOKUPS})
    team.order("A-1", "POT")
    team.old.behave(faults_of={}, inquiry_ttl_s=0.001)
    team.shop.clock.advance(timedelta(days=2))
    team.deploy()
    team.resolve("--happened --reference auth_1")
    upgrade(team)
    assert team.providers("payment") == [0]
