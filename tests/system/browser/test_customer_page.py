"""The customer's journey from an email to the return label, on a phone, checked with axe-core."""

import re
from pathlib import Path

from axe_core_python.selenium import Axe
from selenium.webdriver import Chrome
from selenium.webdriver.common.by import By
from selenium.webdriver.support.select import Select

from orderwright import Client
from orderwright.commands import ApproveReturn
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.smtp import SHIP_FROM, smtp_server
from tests.kit.waiting import await_that
from tests.kit.web.dashboard_server import open_shop
from tests.kit.web.driver import DashboardDriver

HOME = {"name": "Test Customer", "street": "Torstraße 1", "postal_code": "10119", "city": "Berlin", "country": "DE"}


def test_a_customer_gets_from_the_email_to_the_return_label(browser: Chrome, database: str, tmp_path: Path) -> None:
    def check_page(*texts: str) -> None:
        customer.wait_for_text(*texts)
        assert [(item["id"], item["nodes"]) for item in Axe().run(browser)["violations"]] == []
        assert browser.execute_script("return [document.scripts.length, document.body.scrollWidth]") == [0, 390]

    port = str(reserve_port())
    phone = {"width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": True}
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", phone)
    browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    with smtp_server() as mail:
        settings = {
            "ORDERWRIGHT_WAREHOUSE_SERVICE": "",
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://127.0.0.1:{mail.port}",
            "ORDERWRIGHT_MAIL_FROM": "Tea & Co. <orders@shop.example>",
            "ORDERWRIGHT_SHIP_FROM": SHIP_FROM,
            "ORDERWRIGHT_CUSTOMER_URL": f"http://127.0.0.1:{port}",
            "ORDERWRIGHT_CUSTOMER_LINK_KEYS": "k" * 32,
            "ORDERWRIGHT_CUSTOMER_FOOTER": "Tea & Co. GmbH",
            "ORDERWRIGHT_CUSTOMER_LEGAL_LINKS": '{"imprint": "https://shop.example/imprint"}',
            "ORDERWRIGHT_PRODUCTS": '{"TEA": {"name": "Green tea"}}',
        }
        (tmp_path / "customer").mkdir()  # the shop's own web process writes a log of the same name
        program = Program(tmp_path / "customer", {"DATABASE_URL": database, **settings})
        with (
            program.running("web", "--serve", "customer", "--port", port) as web,
            open_shop(tmp_path, database, settings) as shop,
            Client.connect(database) as staff,
        ):
            shop.process_orders("A-1", ship_to=HOME, email="customer@example.com")
            await_that(lambda: mail.messages)
            [link] = re.findall(r"View your order: (\S+)", mail.messages[0].get_body(("plain",)).get_content())
            assert f'<a href="{link}" ' in mail.messages[0].get_body(("html",)).get_content()
            assert "Green tea" in mail.messages[0].get_body(("plain",)).get_content()
            web.await_output("customer's page")
            customer = DashboardDriver(browser, link)
            customer.start()
            check_page(
                "Tea & Co.", "Order A-1", "Green tea", "Total", "return period", "Tracking number", "Legal notice"
            )

            customer.fill("10115", "Postal code")
            customer.click_button("Continue")
            check_page("does not match")
            customer.fill("10119", "Postal code")
            customer.click_button("Continue")
            check_page("Torstraße 1", "Return items")
            quantity = browser.find_element(By.NAME, "line-1")
            quantity.clear()
            quantity.send_keys("1")
            Select(browser.find_element(By.NAME, "reason")).select_by_visible_text("Wrong size")
            customer.click_button("Request return")
            customer.wait_for_text("We have received your request")

            staff.execute(ApproveReturn("A-1", number=1))
            await_that(lambda: len(mail.messages) == 2)
            assert mail.messages[1]["Subject"] == "Your return is approved: order A-1"
            assert [file.get_filename() for file in mail.messages[1].iter_attachments()] == ["return-label.svg"]
            browser.refresh()
            check_page("Your return is approved")
            customer.click_button("Download return label")
            await_that((tmp_path / "return-label.svg").exists)
            assert staff.list_returns().items[0].tracking in (tmp_path / "return-label.svg").read_text()

            browser.get(link[:-1])
            check_page("This link does not work")
            assert link[-32:-1] not in "".join(log.read_text() for log in tmp_path.rglob("*.log")) != ""
