"""Which rate the EasyPost adapter buys, and when it waits or refuses instead."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright.application.back_office.conformance import CHECKS, CheckRunner, run_checks
from orderwright.application.back_office.conformance.carrier import allowed_rates_check
from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Transient
from orderwright.domain.values import Money
from orderwright.entrypoints.cli.registry import app
from tests.integration.infrastructure.gateways.easypost.label_request import CUPS, REQUEST, send
from tests.kit.servers.easypost import ORDINARY_RATE_ERRORS, ago, error

OUTAGE = "The carrier did not respond."
MINUTE = timedelta(minutes=1)


def services(account):
    return ["{carrier}:{service}".format(**shipment["selected_rate"]) for shipment in account.bought()]


def age_shipments(account, minutes):
    for shipment in account.shipments.values():
        shipment["created_at"] = ago(minutes=minutes)


@pytest.mark.parametrize("other_price", [None, "202.16"])
def test_a_carrier_with_an_outage_is_asked_again_if_no_rate_is_acceptable(account, make_router, other_price):
    router = make_router()
    account.rate_errors["USPS"] = OUTAGE
    if other_price:
        account.offer("FedExDefault:PRIORITY", other_price)
    assert isinstance(send(router), outside.Pending)
    del account.rate_errors["USPS"]
    age_shipments(account, 5)
    send(router)
    assert (services(account), len(account.shipments), account.ratings) == (["USPS:GroundAdvantage"], 1, 2)


@pytest.mark.parametrize("allowed", ["", "USPS,UPS,CanadaPost,DHLExpress"])
def test_an_acceptable_rate_is_bought_at_once(account, make_router, allowed):
    account.rate_errors["DHLExpress"] = OUTAGE
    assert send(make_router(easypost_standard_rates=allowed)).cost.amount == 607
    assert account.ratings == 1


def test_a_label_is_rated_three_times_and_an_early_poll_does_not_rate_it(account, make_router):
    router = make_router()
    account.rate_errors["USPS"] = OUTAGE
    assert send(router).after / MINUTE == pytest.approx(5, abs=0.5)
    assert (isinstance(send(router), outside.Pending), account.ratings) == (True, 1)
    age_shipments(account, 5)
    assert send(router).after / MINUTE == pytest.approx(55, abs=0.5)
    age_shipments(account, 60)
    assert (isinstance(send(router), outside.Refused), account.ratings) == (True, 3)


def test_the_last_rating_can_still_supply_the_rate(account, make_router):
    router = make_router()
    account.rate_errors["USPS"] = OUTAGE
    send(router)
    del account.rate_errors["USPS"]
    age_shipments(account, 90)
    assert send(router).cost.amount == 607


def test_an_expensive_rate_is_refused_when_the_wait_ends(account, make_router):
    router, account.rate_errors = make_router(), {"USPS": OUTAGE}
    account.offer("FedExDefault:PRIORITY", "202.16")
    send(router)
    age_shipments(account, 59)
    assert isinstance(send(router), outside.Pending)
    age_shipments(account, 61)
    code = send(router).code
    assert "FedExDefault:PRIORITY costs USD 202.16, above the limit of USD 100.00" in code
    assert OUTAGE in code
    assert not account.bought()


@pytest.mark.parametrize(
    ("message", "settings", "waits"),
    [
        (OUTAGE, {}, True),
        ("Your account is being set up. Please try again in a few minutes.", {}, True),
        ("The request timed out", {"easypost_standard_rates": "DHLExpress"}, True),
        ("Error 4711", {"easypost_standard_rates": "dhlexpress:Worldwide"}, True),
        ("Error 4711", {}, False),
        ("This service is unavailable for the destination", {}, False),
        (OUTAGE, {"easypost_standard_rates": "USPS"}, False),
        (OUTAGE, {"easypost_rate_wait_s": 0}, False),
        ("DHLExpress does not support domestic shipments.", {"easypost_standard_rates": "DHLExpress"}, False),
        *((text, {"easypost_standard_rates": "DHLExpress"}, False) for text in ORDINARY_RATE_ERRORS.values()),
    ],
)
def test_only_an_outage_or_a_named_carrier_causes_a_wait(account, make_router, message, settings, waits):
    account.rates.clear()
    account.rate_errors["DHLExpress"] = message
    answer = send(make_router(**settings))
    assert isinstance(answer, outside.Pending) is waits
    assert f"DHLExpress: {message}" in (answer.reason if waits else answer.code)


@pytest.mark.parametrize(
    ("price", "goods", "limit", "is_bought"),
    [
        ("100.00 USD", 3000, None, True),
        ("202.16 USD", 3000, None, False),
        ("202.16 USD", 90000, None, True),
        ("202.16 EUR", 90000, None, False),
        ("1800 JPY", 3000, None, True),
        ("202.16 USD", 3000, 25000, True),
        ("20.00 USD", 90000, 1500, False),
    ],
)
def test_the_price_limit(account, make_router, price, goods, limit, is_bought):
    account.rates.clear()
    account.offer("UPSDAP:Ground", *price.split())
    router = make_router(**({"easypost_max_price": limit} if limit else {}))
    send(router, items=(replace(CUPS, value=Money(amount=goods, currency="USD")),))
    assert bool(account.bought()) is is_bought


@pytest.mark.parametrize(
    ("price", "is_bought"), [("9000.00 SEK", False), ("249.00 SEK", True), ("900.00 PLN", False), ("19.00 PLN", True)]
)
def test_every_currency_has_a_price_limit(account, make_router, price, is_bought):
    amount, currency = price.split()
    account.rates.clear()
    account.offer("UPSDAP:Ground", amount, currency)
    send(make_router(), items=(replace(CUPS, value=Money(amount=20000, currency=currency)),))
    assert bool(account.bought()) is is_bought


@pytest.mark.parametrize(
    ("allowed", "service", "cents"),
    [
        ("", "USPS:GroundAdvantage", 607),
        ("RoyalMail,USPS", "USPS:GroundAdvantage", 607),
        ("RoyalMail:Tracked,RoyalMail:Airmail", "RoyalMail:Tracked", 0),
    ],
)
def test_a_nominal_rate_is_bought_only_by_name_and_has_no_cost(account, make_router, allowed, service, cents):
    account.offer("RoyalMail:Airmail", "0.01")
    account.offer("RoyalMail:Tracked", "0.01")
    assert send(make_router(easypost_standard_rates=allowed)).cost.amount == cents
    assert services(account) == [service]


@pytest.mark.parametrize("code", ["SHIPMENT.POSTAGE.FAILURE", "ADDRESS.VERIFY.FAILURE"])
@pytest.mark.parametrize(("price", "bought"), [("9.00", ["UPSDAP:Ground"]), ("202.16", [])])
def test_a_refusal_leads_to_the_next_carrier_within_the_limit(account, make_router, code, price, bought):
    account.refusals = {"USPS": code}
    account.offer("UPSDAP:Ground", price)
    answer = send(make_router())
    assert services(account) == bought
    assert bought or code in answer.code


def test_an_unknown_outcome_leads_to_no_other_carrier_and_no_new_rates(account, make_router):
    router, account.rate_errors = make_router(), {"DHLExpress": OUTAGE}
    account.offer("UPSDAP:Ground", "9.00")
    account.faults["buy"].append(error(422, "SHIPMENT.POSTAGE.TIMED_OUT"))
    with pytest.raises(OutcomeUnknown):
        send(router)
    assert not account.bought()
    account.rates.clear()
    age_shipments(account, 6)
    send(router)
    assert services(account) == ["USPS:GroundAdvantage"]


def test_no_other_service_replaces_the_chosen_one(account, make_router):
    assert "no rate for UPS:Ground; offered: USPS:" in send(make_router(), chosen_service="UPS:Ground").code
    assert not account.bought()


@pytest.mark.parametrize("code", ["ADDRESS.VERIFY.UNAVAILABLE", "ADDRESS.VERIFY.UPSTREAM_UNAVAILABLE"])
def test_an_outage_of_address_verification_is_retried(account, make_router, code):
    account.faults["create"].append(error(422, code))
    with pytest.raises(Transient):
        send(make_router(), REQUEST)


def test_the_conformance_check_names_allowed_entries_that_match_no_rate(account, make_router):
    account.offer("UPSDAP:Ground", "9.00")
    router = make_router(easypost_standard_rates="usps,UPS:Ground")
    runner = CheckRunner(service=router, warehouse="north")
    [result] = run_checks([allowed_rates_check(router.survey_rates)], runner)
    assert "no rate for UPS:Ground; offered: UPSDAP:Ground, USPS:" in result.came
    assert not account.bought()


@pytest.mark.parametrize(("allowed", "warns"), [("usps,UPS:Ground", True), ("usps", False)])
def test_services_check_warns_about_unmatched_entries_without_failing(account, monkeypatch, allowed, warns):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    monkeypatch.setitem(CHECKS, "carrier", ())  # the other checks have their own tests
    settings = {**account.settings("MAIN"), "warehouse_service": "manual", "easypost_standard_rates": allowed}
    environment = {f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()}
    result = CliRunner().invoke(app, ["services", "check", "carrier"], env={**environment, "COLUMNS": "600"})
    assert (result.exit_code, "no rate for UPS:Ground" in result.output) == (0, warns), result.output
    assert "Each allowed carrier or service matches a rate" in result.output
    assert "UPS: Invalid Access License number" in result.output


def test_a_failed_purchase_check_names_the_awaited_carrier_and_its_message(account, make_router):
    account.rate_errors["USPS"] = OUTAGE
    runner = CheckRunner(service=make_router(), warehouse="north", timeout_s=0)
    [result] = run_checks(CHECKS["carrier"][:1], runner)
    assert result.state == "fail"
    assert f"USPS: {OUTAGE}" in result.came
