"""The browsable API reference, in a browser that can reach only this machine."""

import pytest
from selenium.webdriver.common.by import By

from tests.kit.waiting import await_that
from tests.kit.web.api_server import api_server
from tests.kit.web.driver import DashboardDriver

RENDER_S = 120
"""Swagger UI blocks the page while it resolves the order's schema, which takes 30 s on a busy machine."""


def enabled_field(browser, selector):
    """Wait for a field, because the page renders it some time after the click."""
    await_that(lambda: bool(browser.find_elements(By.CSS_SELECTOR, f"{selector}:enabled")))
    return browser.find_element(By.CSS_SELECTOR, selector)


@pytest.mark.night
def test_the_reference_shows_operations_and_webhooks_and_sends_a_request(browser, database):
    with api_server(database) as api:
        user = DashboardDriver(browser, f"{api.url}/api/v1/docs#/Orders/get_order")
        browser.get_log("browser")
        browser.set_script_timeout(RENDER_S)
        user.start()
        user.wait_for_text("Orderwright API", "Cancel order", "parcel.shipped", "payment_status", within_s=RENDER_S)
        orders = browser.find_element(By.XPATH, "//*[@data-tag='Orders']/..").text
        assert all(text in orders for text in ("Submit order (scope: submit)", "List orders (scope: read)"))
        assert api.send("GET", "/openapi.json").json()["paths"]["/orders"]["get"]["tags"] == ["read"]
        loaded = browser.execute_script("return performance.getEntriesByType('resource').map(entry => entry.name)")
        assert {url.partition("/api/v1/")[0] for url in loaded} == {api.url}
        user.click_button("Authorize")
        enabled_field(browser, "#auth-bearer-value").send_keys(f"{api.token}\n")
        user.click_button("Close")
        user.click_button("Try it out")
        enabled_field(browser, "input[placeholder=order_id]").send_keys("#1/2")
        user.click_button("Execute")
        user.wait_for_text("there is no order #1/2")
        assert [entry for entry in browser.get_log("browser") if entry["source"] in {"security", "javascript"}] == []
        assert "Apache License" in api.send("GET", "/docs/LICENSE").data.decode()
        assert "unsafe" not in api.send("GET", "/docs").headers["Content-Security-Policy"]
        assert api.send("GET", "/orders").headers["Content-Security-Policy"] == "sandbox"
