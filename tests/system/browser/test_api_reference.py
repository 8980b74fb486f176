"""The browsable API reference, in a browser that can reach only this machine."""

from selenium.webdriver.common.by import By

from tests.kit.web.api_server import api_server
from tests.kit.web.driver import DashboardDriver


def test_the_reference_shows_operations_and_webhooks_and_sends_a_request(browser, database):
    with api_server(database) as api:
        user = DashboardDriver(browser, f"{api.url}/api/v1/docs#/Orders/get_order")
        browser.get_log("browser")
        user.start()
        user.wait_for_text("Orderwright API", "Cancel order", "parcel.shipped", "payment_status")
        orders = browser.find_element(By.XPATH, "//*[@data-tag='Orders']/..").text
        assert all(text in orders for text in ("Submit order (scope: submit)", "List orders (scope: read)"))
        assert api.send("GET", "/openapi.json").json()["paths"]["/orders"]["get"]["tags"] == ["read"]
        loaded = browser.execute_script("return performance.getEntriesByType('resource').map(entry => entry.name)")
        assert {url.partition("/api/v1/")[0] for url in loaded} == {api.url}
        user.click_button("Authorize")
        browser.find_element(By.ID, "auth-bearer-value").send_keys(f"{api.token}\n")
        user.click_button("Close")
        user.click_button("Try it out")
        browser.find_element(By.CSS_SELECTOR, "input[placeholder=order_id]").send_keys("#1/2")
        user.click_button("Execute")
        user.wait_for_text("there is no order #1/2")
        assert [entry for entry in browser.get_log("browser") if entry["source"] in {"security", "javascript"}] == []
        assert "Apache License" in api.send("GET", "/docs/LICENSE").data.decode()
        assert "unsafe" not in api.send("GET", "/docs").headers["Content-Security-Policy"]
        assert api.send("GET", "/orders").headers["Content-Security-Policy"] == "sandbox"
