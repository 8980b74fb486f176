"""Staff see every overdue parcel, and can record the outcome of many at once."""

import json
from datetime import timedelta

import pytest

from orderwright import commands
from orderwright.application.back_office.attention.health_findings import run_checks
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_template  # noqa: F401
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.workers.alerts.scanner import select_alerts
from tests.integration.entrypoints.cli.shop_operator import Operator
from tests.kit.orders import order_document
from tests.kit.postgres.projections import execute
from tests.kit.web.browser import Browser

CUP = {"sku": "CUP", "quantity": 1, "amount": 1000}
CASH = {"payment": None, "settled": [{"by": "Cash on delivery", "amount": 1499}], "cash_on_delivery": 1499}
FORM = "/overdue-parcels"
by_staff = pytest.mark.parametrize("orderwright_settings", [{"warehouse_service": "manual"}])


class Staff(Operator):
    """Works in a shop whose carrier never reports a delivery."""

    def submit(self, *order_ids, **fields):
        for order_id in order_ids:
            self.shop.client.submit(order_document(order_id, CUP, **fields))
        self.wait(days=0)

    def wait(self, *, days):
        self.shop.advance_time(timedelta(days=days))
        self.shop.run_until_idle(deliver=False)

    def ship_untracked(self, *order_ids, **fields):
        self.submit(*order_ids, **fields)
        for order_id in order_ids:
            self.shop.client.execute(commands.ShipParcel(order_id, tracking=f"PORTAL-{order_id}"))

    def run_timers(self, **duration):
        self.shop.advance_time(timedelta(**duration))
        self.shop.run_until_idle()

    def items(self):
        self.wait(days=0)
        return self.runtime.queries.attention.page().items

    def listed(self):
        return {item.order_id: item.kind for item in self.items()}

    def browser(self):
        dashboard = Dashboard(self.runtime)
        return Browser(dashboard).open_startup_link(dashboard)


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture
def orderwright_settings():
    return {}


@pytest.fixture
def staff(orderwright_pipeline, monkeypatch, tmp_path):  # noqa: F811
    monkeypatch.setenv("DATABASE_URL", orderwright_pipeline.database_url)
    monkeypatch.setenv("ORDERWRIGHT_DATA_DIR", str(tmp_path))
    orderwright_pipeline.receive_stock("CUP", 20)
    with Runtime(load({"broker_url": "memory://"})[0]) as runtime:
        yield Staff(orderwright_pipeline, orderwright_pipeline.database_url, runtime)


def test_a_parcel_without_a_delivery_scan_is_on_every_list_until_it_has_an_outcome(staff):
    staff.submit("A/1")
    staff.wait(days=13)
    staff.submit("recent")
    assert staff.listed() == {}
    staff.run("payments refund A/1 --amount 1.00")  # a change of the order does not postpone the item
    staff.wait(days=2)
    [item] = staff.items()
    assert (item.order_id, staff.alerts()) == ("A/1", {"parcels in transit"})
    [stuck] = json.loads(staff.run("orders list --stuck --json").stdout)
    assert stuck["stuck"] == ["parcel 1 overdue"]
    assert "orders parcel A/1 1 delivered" in staff.run("orders show A/1").stdout
    assert "no dismissible item" in staff.run(f"attention dismiss A/1 {item.key} --reason old", 3).output
    browser = staff.browser()
    for path in ("/attention", "/order/A/1"):
        text = browser.page(path).text
        assert "has been in transit since" in text
        assert "Record outcome" in text
    assert "parcel 1 overdue" in browser.page("/orders?stuck=1").text
    staff.run(item.actions[1].command)
    assert "has been in transit since" not in browser.page("/order/A/1").text  # before the projector has run
    assert (staff.listed(), staff.alerts()) == ({}, set())
    assert staff.shop.client.get_order("A/1").outcome == "delivered"


def test_an_alert_names_a_newly_overdue_parcel_before_old_ones(staff):
    staff.submit(*(f"old-{number}" for number in range(6)))
    staff.wait(days=106)
    staff.submit("new")
    staff.wait(days=15)
    alert = select_alerts(run_checks(staff.runtime.queries.attention))["parcels in transit"]
    assert "`orderwright parcels record-overdue`. For new: Ask the carrier" in alert.fix
    assert alert.why.startswith("new: Parcel 1")
    assert alert.why.endswith("2 more in orderwright attention list --kind overdue_parcel")


def test_the_cli_closes_old_parcels_but_includes_cash_on_delivery_only_on_request(staff, monkeypatch):
    monkeypatch.setattr("orderwright.application.back_office.shipping.overdue_parcels.PAGE_SIZE", 2)
    staff.submit("old-1", "old-2")
    staff.submit("cash", **CASH)
    staff.wait(days=106)
    staff.submit("new")
    staff.wait(days=15)
    line = "parcels record-overdue delivered --min-days 60"
    assert "record 3 parcels as delivered; pass --yes" in staff.run(line, 2).output
    assert "2 of 3 outcomes would be recorded" in staff.run(f"{line} --dry-run", 4).output
    assert "no overdue parcel matches new" in staff.run(f"{line} old-1 new --yes", 2).output
    assert len(staff.listed()) == 4
    [(position,)] = execute(staff.database, "SELECT max(position) FROM events")
    assert "2 of 3 outcomes recorded, 1 skipped" in staff.run(f"{line} --yes", 4).output
    assert staff.listed().keys() == {"cash", "new"}
    events = execute(staff.database, "SELECT position, type FROM events")
    assert {name for at, name in events if at > position} == {"Delivered", "OrderClosed"}  # no email and no payment
    cash = "SELECT awaited FROM order_summary_v1 WHERE order_id = 'cash'"
    assert execute(staff.database, cash) == [(1499,)]
    assert "add --cash-on-delivery" in staff.run(f"{line} --yes", 3).output
    assert "Cash on delivery counts as collected" in staff.run(f"{line} --cash-on-delivery --yes").output
    staff.run("parcels record-overdue lost new --yes")
    assert staff.listed() == {"new": "undelivered"}
    assert execute(staff.database, cash) == [(0,)]


def test_the_dashboard_records_the_selected_parcels_and_keeps_an_outcome_reported_meanwhile(staff):
    staff.submit("A/1", "lost", "unselected")
    staff.submit("cash", **CASH)
    staff.wait(days=121)
    browser = staff.browser()
    assert "Select at least one parcel" in browser.review("/attention", FORM, outcome="delivered").text
    selected = {f"parcel:{order_id}/1": "on" for order_id in ("A/1", "lost", "cash")}
    review = browser.review("/attention", FORM, outcome="delivered", **selected)
    assert "Record 2 parcels as delivered" in review.text
    assert "order cash is skipped" in review.text
    staff.shop.client.execute(commands.RecordDelivery("lost", parcel=1, outcome="lost"))
    changed = browser.confirm(review)
    assert changed.status_code == 409
    for _ in range(2):  # a double click
        assert "Recorded 1 of 3 parcels as delivered" in browser.follow(browser.confirm(changed))
    form = browser.page(FORM).text  # before the projector has run
    assert "shows 2 of 2" in form
    assert "14.99 cash on delivery" in form
    assert staff.listed() == {"lost": "undelivered", "cash": "overdue_parcel", "unselected": "overdue_parcel"}
    review = browser.review(FORM, FORM, outcome="delivered", cash_on_delivery="on", **{"parcel:cash/1": "on"})
    assert "14.99 cash on delivery" in review.text
    browser.confirm(review)
    assert "cash" not in staff.listed()


def test_the_form_reaches_the_parcels_after_the_first_batch(staff, monkeypatch):
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.overdue_parcels.MAX_BATCH", 1)
    staff.submit("A-1")
    staff.submit("A-2")
    staff.wait(days=15)
    browser = staff.browser()
    first = browser.page(FORM)
    [second] = [browser.page(link) for link in first.links if "start=" in link]
    assert [("A-1" in page.text, "A-2" in page.text) for page in (first, second)] == [(True, False), (False, True)]


@by_staff
def test_a_parcel_that_is_late_at_the_warehouse_is_listed_until_it_ships(staff):
    staff.submit("o1", **CASH)
    assert staff.listed() == {}
    staff.wait(days=20)
    [item] = staff.items()
    assert (item.problem, staff.alerts()) == ("Parcel 1 is overdue at the warehouse", {"late parcels"})
    assert "parcel 1 late" in staff.run("orders list --stuck").stdout
    assert item.problem in staff.browser().page("/order/o1").text
    staff.run(item.command)
    assert staff.listed() == {}  # the time in transit starts with the shipment


@by_staff
def test_a_store_pickup_is_listed_until_it_is_ready_and_again_until_it_is_collected(staff):
    staff.submit("o1", service="pick-up", **CASH)
    for problem in ("Parcel 1 is overdue at the warehouse", "The customer has not collected parcel 1"):
        staff.wait(days=15)
        [item] = staff.items()
        assert item.problem == problem
        staff.run(item.command)
        assert staff.listed() == {}


@by_staff
def test_an_untracked_cash_parcel_is_listed_as_overdue_while_its_job_stays_healthy(staff):
    staff.ship_untracked("card")
    staff.ship_untracked("cash", **CASH)
    staff.run_timers(days=15)
    staff.run_timers(days=100)
    assert (staff.listed(), staff.alerts()) == ({"cash": "overdue_parcel"}, {"parcels in transit"})
    assert execute(staff.database, "SELECT awaited FROM order_summary_v1 WHERE order_id = 'cash'") == [(1499,)]
    jobs = execute(staff.database, "SELECT step, state, attempts, coalesce(last_error, '') FROM step_runs")
    assert jobs == [("deliver", "ready", 0, "")]
    assert json.loads(staff.run("jobs audit --json").stdout) == []
    staff.run("parcels record-overdue delivered --cash-on-delivery --yes")
    assert staff.listed() == {}
    assert staff.shop.client.get_order("cash").outcome == "delivered"


@by_staff
def test_staff_correct_the_cash_that_the_timer_of_an_old_release_counted(staff, monkeypatch):
    staff.ship_untracked("A/1", "refunded", "reported", **CASH)
    staff.ship_untracked("card")
    staff.submit("tracked", **CASH)
    staff.run("parcels shipped tracked")
    staff.run_timers(days=1)
    staff.wait(days=14)
    staff.run("orders parcel reported 1 delivered")
    with monkeypatch.context() as release_0_6_0:
        release_0_6_0.setattr("orderwright.domain.process.shipping.tracking.has_unreported_cash", lambda *_: False)
        staff.run_timers(days=0)
    staff.run("parcels refund refunded --problem lost")
    assert staff.listed() == {"refunded": "money_owed"}

    for order_id in ("A/1", "refunded"):
        staff.run(f"orders parcel {order_id} 1 lost --correct")
    staff.run("parcels refund A/1")
    assert staff.listed() == {}
    paid = execute(staff.database, "SELECT order_id FROM order_summary_v1 WHERE paid > 0 ORDER BY 1")
    assert paid == [("card",), ("reported",), ("tracked",)]
