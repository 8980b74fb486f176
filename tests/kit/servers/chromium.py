"""Run headless Chromium for browser tests. All host names resolve to 127.0.0.1."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from selenium.webdriver import Chrome, ChromeOptions, ChromeService

REQUIRE_CHROMIUM = "ORDERWRIGHT_TEST_REQUIRE_CHROMIUM"
DISABLED_FEATURES = (
    *("BackForwardCache", "RenderDocument", "SpareRendererForSitePerProcess", "ProactivelySwapBrowsingInstance"),
    *("InitialWebUI", "PreloadTopChromeWebUI", "WebUIOmniboxPopup", "WebUIOmniboxAimPopup"),
    *("AutofillServerCommunication", "MediaRouter", "OptimizationHints", "Translate"),
)
ARGUMENTS = (
    "--headless=new",
    "--no-sandbox",  # required as root; the browser loads only the dashboard under test
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-dev-shm-usage",
    "--host-resolver-rules=MAP * 127.0.0.1",
    "--lang=en-GB",
    "--window-size=1280,900",
    # The others halve the CPU time of a page load: no browser controls to draw, and no new renderer for each page.
    "--kiosk",
    "--screen-info={1280x900}",
    "--force-prefers-reduced-motion",
    "--disable-gpu",
    "--disable-software-rasterizer",
    "--disable-extensions",
    f"--disable-features={','.join(DISABLED_FEATURES)}",
)


def find_chromium() -> tuple[str, str] | None:
    """Return the paths of the browser and its driver, looked up by their Debian names."""
    browser, driver = shutil.which("chromium"), shutil.which("chromedriver")
    return (browser, driver) if browser and driver else None


def required_chromium() -> tuple[str, str]:
    """Return both paths. If they are missing, skip the test, or fail it if Chromium is required."""
    programs = find_chromium()
    if programs is None and os.environ.get(REQUIRE_CHROMIUM) == "1":
        pytest.fail(f"Chromium is not installed, but {REQUIRE_CHROMIUM}=1", pytrace=False)
    if programs is None:
        pytest.skip("Chromium is not installed (Debian: apt install chromium chromium-driver)")
    return programs


@contextmanager
def chromium(programs: tuple[str, str]) -> Iterator[Chrome]:
    """Open a browser window for the duration of the block."""
    browser, driver = programs
    options = ChromeOptions()
    options.binary_location = browser
    for argument in ARGUMENTS:
        options.add_argument(argument)
    window = Chrome(options=options, service=ChromeService(driver))
    try:
        yield window
    finally:
        window.quit()
