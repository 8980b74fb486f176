"""A member of staff who plays a working day, and checks each page on the way."""

import re

from axe_core_python.selenium import Axe
from selenium.webdriver import Keys
from selenium.webdriver.common.by import By

from tests.kit.waiting import await_that
from tests.kit.web.driver import DashboardDriver

MACHINERY = {
    "a command": r"\borderwright [a-z]|(?<!\S)--[a-z]|`|\bCLI\b",
    "a code": r"\b[a-zA-Z]+_[a-zA-Z_]+\b|\b(?:[A-Z][a-z]+){2,}\b|\bship-(?:partial|complete)\b",
    "a key": r"\b[a-z]+:[\w-]+|\b(?!\d+\b)[0-9a-f]{16,}\b|\bA-\d+[:+]\S",
    "an unformatted value": r"\bEUR \d|\d{4}-\d\d-\d\d|\d UTC\b",
}
STOP_REFRESHING = "document.querySelectorAll('[data-live]').forEach((part) => { part.replaceChildren = () => {}; })"
AXE_OPTIONS = {"resultTypes": ["violations"]}


class Staff(DashboardDriver):
    """A driver that collects the faults of the pages that it looks at, so that one run reports them all."""

    def __init__(self, browser, address):
        super().__init__(browser, address)
        self.faults = []
        browser.set_script_timeout(120)  # axe is slow on a page with 100 parcels

    def see(self, *texts: str) -> str:
        """Wait for a page with these texts, and check its accessibility and its wording."""
        text = self.wait_for_text(*texts)
        self.browser.execute_script(STOP_REFRESHING)
        page = f"{self.browser.title} ({texts[0]})"
        for kind, pattern in MACHINERY.items():
            self.faults += [f"{page} shows {kind}: {found}" for found in set(re.findall(pattern, text))]
        for violation in Axe().run(self.browser, options=AXE_OPTIONS)["violations"]:
            self.faults.append(f"{page} violates {violation['id']}: {violation['nodes'][0]['html']}")
        return text

    def paste(self, text: str) -> None:
        """Insert text into the lines at once. A typed tab would leave the field."""
        self.browser.find_element(By.NAME, "lines").click()
        self.browser.execute_cdp_cmd("Input.insertText", {"text": text})

    def scan(self, code: str) -> None:
        self.keys(code, Keys.ENTER)
        await_that(lambda: self.browser.find_element(By.ID, "pack").get_attribute("aria-busy") == "false")
