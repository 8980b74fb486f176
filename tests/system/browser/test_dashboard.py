"""Operator workflows and accessibility of the dashboard, in a real browser."""

import re
from collections.abc import Callable, Iterator

import pytest
from selenium.webdriver import Chrome, Keys
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import RISK_IS_DOWN, WRONG_AMOUNT_AUTHORIZED, DashboardServer
from tests.kit.web.driver import DashboardDriver

PASSWORD = "seven ochre kettles sing"
LONG_ID = "LONG-" + 55 * "W"

pytestmark = [pytest.mark.process, pytest.mark.xdist_group("chromium")]


@pytest.fixture
def sign_in(
    shop: DashboardServer, user: DashboardDriver, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Callable[[Role], None]]:
    """Return a function that adds and signs in a user with a role. Teardown re-enables the startup link."""
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    added: list[Role] = []

    def users(*arguments: str) -> None:
        done = CliRunner().invoke(
            app, ["users", *arguments], input=f"{PASSWORD}\n", env={"DATABASE_URL": shop.database}
        )
        assert done.exit_code == 0, done.output

    def sign_in(role: Role) -> None:
        users("add", role, "--role", role)
        added.append(role)
        user.start()
        user.sign_in(role, PASSWORD)

    yield sign_in
    for role in added:
        users("remove", role)


@pytest.fixture
def every_page(shop: DashboardServer) -> list[str]:
    """Return the paths of all pages, after creating data too long to fit on one line."""
    if not shop.rows("SELECT 1 FROM order_summary_v1 WHERE order_id = %s", LONG_ID):
        shop.process_orders(LONG_ID, sku=LONG_ID)
        shop.process_orders("DEAD", behavior=RISK_IS_DOWN)
    [(dead_letter_id,)] = shop.rows("SELECT id FROM dead_letters WHERE order_id = 'DEAD'")
    parts = {"<key:order_id>": LONG_ID, "<int:dead_letter_id>": str(dead_letter_id), "<int:number>": "1"}
    pages = [route for route in ROUTES if route.method == "GET" and route.name != "products"]  # that one returns JSON
    paths = [route.path for route in pages if not route.path.endswith(".csv")]
    for part, value in parts.items():
        paths = [path.replace(part, value) for path in paths]
    paths += [f"/stock/sku?sku={LONG_ID}", "/stock/sku?sku=TEA"]
    return [*paths, f"/order/{LONG_ID}?reveal=1", f"/order/{LONG_ID}?as_of=0s", "/there-is-no-such-page"]


def test_operator_finds_and_retries_a_stuck_order(shop: DashboardServer, user: DashboardDriver) -> None:
    shop.process_orders("WEB-1")
    shop.process_orders("WEB-2", behavior=RISK_IS_DOWN)
    user.start()
    user.click_link("Orders")
    user.click_link("Needs attention")
    await_that(lambda: "WEB-1" not in user.wait_for_text("WEB-2", "Could not check the order"))
    user.click_link("WEB-2")
    user.wait_for_text("Orderwright could not check the order, and has stopped trying.")
    user.click_link("Review failure")
    user.wait_for_text("Retry preview")
    user.click_link("Retry")
    user.fill("their service is back", "Reason for retry")
    user.click_button("Retry")
    await_that(lambda: re.search("Retry requested|The retry succeeded", user.wait_for_text("WEB-2")))
    user.click_link("WEB-2")
    user.wait_for_text("Waiting for the warehouse to ship parcel 1.")
    [retried] = shop.rows("SELECT data->>'by' FROM events WHERE stream = 'process-WEB-2' AND type = 'StepRetried'")
    assert retried == ("web",)


@pytest.mark.night
def test_bulk_retry_can_be_stopped_and_restarted(shop: DashboardServer, user: DashboardDriver) -> None:
    def count_dead_letters(state: str) -> int:
        [(count,)] = shop.rows("SELECT count(*) FROM dead_letters WHERE step = 'authorize' AND state = %s", state)
        return int(count)

    shop.process_orders(*(f"MANY-{number}" for number in range(100)), behavior=WRONG_AMOUNT_AUTHORIZED, sku="CUP")
    user.button("System").click()
    user.click_link("Dead letters")
    user.click_link("100 dead letters")
    user.fill("their gateway is fixed", "Reason")
    user.fill("100", "Type 100 to confirm")
    user.click_button("Apply to all")
    user.wait_for_text("of 100 dead letters processed")
    await_that(lambda: count_dead_letters("retried") > 10)
    user.click_button("Stop")
    await_that(user.button("Continue").is_enabled)
    done = count_dead_letters("retried")
    assert 10 < done < 100
    assert f"{done} of 100 dead letters processed" in user.text()
    user.click_link("Remaining dead letters")
    user.wait_for_text(f"Apply to all {count_dead_letters('open')} that match")
    assert count_dead_letters("open") == 100 - done
    user.fill("all is well", "Reason")
    user.fill(str(100 - done), f"Type {100 - done} to confirm")
    user.click_button("Apply to all")
    user.wait_for_text(f"{100 - done} of {100 - done} dead letters processed. Finished.")
    assert (count_dead_letters("retried"), count_dead_letters("open")) == (100, 0)


def test_look_role_sees_orders_without_personal_data_or_actions(
    shop: DashboardServer, user: DashboardDriver, sign_in: Callable[[Role], None]
) -> None:
    shop.process_orders("SEEN")
    sign_in(Role.LOOK)
    user.button("System").click()
    assert "Users" not in user.wait_for_text("Pipeline")
    user.click_link("Orders")
    user.click_link("SEEN")
    user.wait_for_text("Viewing personal data requires the operate role.")
    assert "Hold" not in user.text()
    user.click_button("Sign out")
    assert "SEEN" not in user.wait_for_text("Password")


def test_operate_role_has_personal_data_and_single_actions_but_no_bulk_actions(
    shop: DashboardServer, user: DashboardDriver, sign_in: Callable[[Role], None]
) -> None:
    shop.process_orders("OURS")
    shop.process_orders("DIED", behavior=RISK_IS_DOWN)
    sign_in(Role.OPERATE)
    user.button("System").click()
    assert "Users" not in user.wait_for_text("Pipeline")
    user.click_link("Orders")
    user.click_link("OURS")
    user.click_link("Show personal data")
    user.wait_for_text("Berlin")
    user.choose("Hold")
    user.fill("customer called", "Note")
    user.click_button("Hold the order")
    user.wait_for_text("The order is on hold.", "On hold (other) until an operator releases it.")
    user.button("System").click()
    user.click_link("Dead letters")
    assert not user.button("Apply to all").is_enabled()
    assert ("web:operate", "order OURS") in shop.rows("SELECT who, what FROM web_openings")


def test_administer_role_sees_users_and_runs_bulk_actions(
    shop: DashboardServer, user: DashboardDriver, sign_in: Callable[[Role], None]
) -> None:
    shop.process_orders("LOST", behavior=RISK_IS_DOWN)
    sign_in(Role.ADMINISTER)
    user.button("System").click()
    user.click_link("Users")
    user.wait_for_text("administer administer")
    user.button("System").click()
    user.click_link("Dead letters")
    user.fill("order=LOST", "Filter")
    user.click_button("Apply filter")
    user.fill("a test order", "Reason")
    user.fill("1", "Type 1 to confirm")
    user.check("Discard all")
    user.click_button("Apply to all")
    user.wait_for_text("1 of 1 dead letters processed. Finished.")
    assert shop.rows("SELECT state FROM dead_letters WHERE order_id = 'LOST'") == [("discarded",)]


@pytest.mark.night
def test_release_and_hold_work_with_the_keyboard_only(shop: DashboardServer, user: DashboardDriver) -> None:
    shop.process_orders("HELD", behavior={"review_share": 1.0})
    user.start()
    user.tab_to("Skip to content")
    user.keys("/")
    user.enter("HEL")
    user.tab_to("HELD")
    user.enter()
    user.wait_for_text("On hold (high risk of fraud) until an operator releases it.")
    user.tab_to("Release")
    user.enter()
    user.tab_to("Note")
    user.keys("a customer of many years")
    user.tab_to("Release the order")
    user.keys(Keys.ENTER)
    user.wait_for_text("This hold is released.", "Waiting for the warehouse to ship parcel 1.")
    user.tab_to("More actions")
    user.keys(Keys.ENTER)
    user.tab_to("Change address")
    user.keys(Keys.ESCAPE)
    assert "Change address" not in user.text()
    user.keys(Keys.SPACE)
    user.browser.execute_async_script("refresh(document.getElementById('live')).then(arguments[0])")
    user.tab_to("Hold")
    user.enter()
    user.tab_to("Hold reason")
    user.keys("incorrect")
    user.tab_to("Hold the order")
    user.keys(Keys.ENTER)
    user.wait_for_text("On hold (incorrect address) until an operator releases it.")


@pytest.fixture
def phone(browser: Chrome) -> Iterator[None]:
    """Emulate a small phone screen."""
    size = {"width": 360, "height": 740, "deviceScaleFactor": 2, "mobile": True}
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
    yield
    browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})


@pytest.mark.night
def test_no_page_scrolls_horizontally_on_a_phone(phone: None, every_page: list[str], user: DashboardDriver) -> None:
    violations = {}
    for path in every_page:
        user.visit(path)
        violations[path] = user.evaluate("horizontalOverflow()")
    assert not {path: parts for path, parts in violations.items() if parts}


def test_first_order_is_visible_on_a_phone(phone: None, every_page: list[str], user: DashboardDriver) -> None:
    user.visit("/orders")
    assert user.evaluate("document.querySelector('tbody tr').getBoundingClientRect().bottom") < 500


def test_the_navigation_of_a_phone_has_one_row_and_a_system_menu(phone: None, user: DashboardDriver) -> None:
    assert user.evaluate("document.querySelector('nav[aria-label=Shop]').offsetHeight") < 50
    assert "Pipeline" not in user.text()
    user.button("System").click()
    user.click_link("Dead letters")
    user.wait_for_text("Failed jobs and unreadable messages.")


def test_the_system_pages_are_one_menu_on_a_desktop(user: DashboardDriver) -> None:
    assert "Pipeline" not in user.text()
    user.tab_to("System")
    user.keys(Keys.ENTER)
    user.tab_to("Pipeline")
    user.enter()
    user.wait_for_text("Last hour")


def test_warehouse_actions_work_on_a_phone(shop: DashboardServer, phone: None, user: DashboardDriver) -> None:
    shop.process_orders("P-1", "P-2", sku="MUG")
    user.click_link("Warehouse")
    user.click_button("Mark shipped", beside="P-1")
    user.confirm("Ship 2 \u00d7 MUG and charge €5.00")
    user.click_link("Shelf is empty", beside="P-2")
    user.fill("1", "of 2")
    user.click_button("Review")
    user.click_button("Confirm")
    user.wait_for_text("Parcel 1 continues without the missing units.")
    await_that(shop.is_idle)
    query = "SELECT units_shipped, units_backordered FROM order_summary_v1 WHERE order_id = %s"
    assert [shop.rows(query, order_id) for order_id in ("P-1", "P-2")] == [[(2, 0)], [(0, 1)]]


@pytest.mark.night
def test_text_contrast_is_sufficient_in_both_color_schemes(every_page: list[str], user: DashboardDriver) -> None:
    violations = {}
    for path in every_page:
        user.visit(path)
        for scheme in ("dark", "light"):
            features = [{"name": "prefers-color-scheme", "value": scheme}]
            user.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
            assert user.evaluate(f"matchMedia('(prefers-color-scheme: {scheme})').matches")
            violations[path, scheme] = user.evaluate("lowContrastText(4.5)")
    assert not {page: texts for page, texts in violations.items() if texts}
