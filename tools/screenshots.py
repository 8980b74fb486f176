"""Regenerate the screenshots of the README and the manual, from a day's work on the first Northwind sample orders.

`make screenshots` writes them to docs/pictures. Install the font Inter first (Debian: fonts-inter), and review
the pictures before committing.
"""

import base64
import io
import json
import re
import shlex
import signal
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from itertools import islice
from pathlib import Path

from PIL import Image
from selenium.webdriver.common.by import By

from orderwright.entrypoints.demo import northwind
from tests.kit.demand import demand
from tests.kit.program import ProcessResult, Program
from tests.kit.servers.chromium import chromium, find_chromium
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that
from tests.kit.web.driver import DashboardDriver

PICTURES = Path(__file__).parents[1] / "docs" / "pictures"
DESKTOP_WIDTH = 1120
NARROW_WIDTH = 620
SCALE = 1.25
STARTUP_LINK = re.compile(r"dashboard URL: (\S+)")
TIMEOUT_S = 120
NAME = "ada"
PASSWORD = "seven ochre kettles sing"  # noqa: S105 - the user exists only in a temporary database
SETTINGS = """
data_dir = "data"
warehouse_service = "manual"
customer_shop_name = "Northwind Traders"
tracking_url = "https://carrier.example/{tracking}"
"""

ORDERS = list(islice(northwind.submissions(), 12))
SOLD_OUT = "NW-37"
"""Only the last order has this SKU."""
NEXT_DELIVERY = {SOLD_OUT: 24, "NW-11": 40, "NW-72": 12}
SHIPPED = ("NW-10248", "NW-10249", "NW-10250", "NW-10251", "NW-10252", "NW-10253")
IN_TRANSIT = "NW-10251"
TO_PACK = "NW-10254"
SUPPORT_CASES = (
    "orders parcel NW-10248 1 delivered",
    "orders parcel NW-10249 1 delivered",
    "orders parcel NW-10250 1 delivered",
    "orders parcel NW-10252 1 lost",
    "returns create NW-10248 --line 2:2 --reason defective",
    "returns receive NW-10248 1 --write-off --refund",
    "returns create NW-10249 --line 1:3 --reason wrong_item",
    "returns create NW-10250 --line 3:5 --reason unwanted --requested",
    "orders hold NW-10257 --reason INCORRECT_ADDRESS",
)


def main() -> int:
    """Prepare the orders, and capture every page."""
    programs = find_chromium()
    if programs is None:
        print("screenshots require a browser (Debian: apt install chromium chromium-driver)", file=sys.stderr)
        return 1
    PICTURES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        directory = Path(name)
        directory.chmod(0o755)  # under root, the embedded PostgreSQL runs as another user
        program, address = stack.enter_context(installation(directory))
        prepare_orders(program)
        user = DashboardDriver(stack.enter_context(chromium(programs)), address)
        user.browser.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        resize(user, DESKTOP_WIDTH, 800)
        user.start()
        user.sign_in(NAME, PASSWORD)
        capture_order_pages(user)
        capture_warehouse_pages(user)
        capture_customer_page(user)
    return 0


@contextmanager
def installation(directory: Path) -> Iterator[tuple[Program, str]]:
    """Run `orderwright dev` with a pick list. Yield the CLI runner and the dashboard URL."""
    (directory / "orderwright.toml").write_text(SETTINGS, encoding="utf-8")
    simulator = Simulator(directory, sample_labels=True, drop_offs=True, label_currency="USD", transit_ms=3_600_000)
    program = Program(directory, {"ORDERWRIGHT_GATEWAY_URL": simulator.url, "LOGNAME": NAME})  # the CLI's actor
    try:
        with program.running("dev", "--workers=1", "--port=0") as dev:
            try:
                dev.await_output("dashboard URL")
                run(program, f"users add {NAME} --role operate", stdin=PASSWORD)
                yield program, STARTUP_LINK.findall(dev.log.read_text(encoding="utf-8"))[-1]
            finally:
                dev.stop(signal.SIGINT)
    finally:
        simulator.kill()


def prepare_orders(program: Program) -> None:
    """Submit the orders, ship half of them, and add a backorder, a hold, a lost parcel and three returns."""
    rows = [f"{sku},{units + 20}\n" for sku, units in demand(ORDERS).items() if sku != SOLD_OUT]
    (program.folder / "goods.csv").write_text("".join(["sku,quantity\n", *rows]), encoding="utf-8")
    run(program, "stock receive MAIN --file goods.csv --delivery PO-6")
    next_week = datetime.now(UTC).date() + timedelta(days=7)
    for sku, units in NEXT_DELIVERY.items():
        run(program, f"stock expect MAIN {sku} {units} --delivery PO-7 --date {next_week}")

    documents = [json.dumps({**order, "email": f"{order['customer_id'].lower()}@example.com"}) for order in ORDERS]
    (program.folder / "orders.jsonl").write_text("\n".join(documents), encoding="utf-8")
    run(program, "submit orders.jsonl")
    await_rows(program, "parcels list", len(ORDERS))
    run(program, f"parcels shipped {' '.join(SHIPPED)}")
    await_rows(program, "orders list --payment paid", len(SHIPPED))
    for command in SUPPORT_CASES:
        run(program, command)
    await_rows(program, "attention list", 3)


def capture_order_pages(user: DashboardDriver) -> None:
    """Capture the pages that support staff use."""
    user.visit("/attention")
    user.wait_for_text("Reship or refund", "Approve")
    capture(user, "home", height=620)
    user.click_link("Orders")
    user.wait_for_text("Waiting for stock", SHIPPED[0])
    capture(user, "orders", height=700)
    user.visit(f"/order/{IN_TRANSIT}")
    user.wait_for_text("Timeline")
    capture(user, "order", height=1144)
    user.click_link("Returns")
    user.wait_for_text(" refunded")
    capture(user, "returns", height=510)


def capture_warehouse_pages(user: DashboardDriver) -> None:
    """Capture the pages that warehouse staff use."""
    user.click_link("Warehouse")
    user.wait_for_text("Totals by SKU")
    capture(user, "pick-list", height=680)

    user.visit(f"/pack/1/{TO_PACK}")
    [first_line, *_] = next(order["lines"] for order in ORDERS if order["order_id"] == TO_PACK)
    quantity = first_line["quantity"]
    user.wait_for_text(f"0 of {quantity}")
    user.keys(f"{quantity}*{first_line['sku']}\n")
    user.wait_for_text(f"{quantity} of {quantity}")
    capture(user, "pack", height=590)

    user.visit(f"/label-details/1/{TO_PACK}")
    user.fill("760", "Weight with packaging (g)")
    capture(user, "label-details", height=750)

    user.visit("/stock/receive")
    user.fill("PO-7", "Delivery ID")
    lines = user.browser.find_element(By.NAME, "lines")
    lines.clear()
    lines.send_keys("\n".join(f"{sku} {units}" for sku, units in NEXT_DELIVERY.items()))
    user.click_button("Review")
    user.wait_for_text("Confirm")
    capture(user, "receive-stock", height=500)


def capture_customer_page(user: DashboardDriver) -> None:
    """Capture the customer's page of an order in transit."""
    user.visit(f"/customer-link/{IN_TRANSIT}")
    user.browser.find_element(By.LINK_TEXT, "Open the customer's page").click()
    user.wait_for_text("Your order has shipped")
    capture(user, "customer-page", width=NARROW_WIDTH, height=706)


def run(program: Program, command: str, stdin: str = "") -> ProcessResult:
    """Run a CLI command that must succeed."""
    result = program.call(*shlex.split(command), stdin=stdin.encode())
    if result.code:
        raise SystemExit(f"`{command}` failed: {result.out}{result.err}")
    return result


def await_rows(program: Program, command: str, count: int) -> None:
    """Wait until a CLI command lists this many rows."""

    def rows() -> list[object]:
        return list(run(program, f"{command} --json").json())

    await_that(lambda: len(rows()) == count, lambda: f"{command}: {rows()}", within_s=TIMEOUT_S, interval_s=0.5)


def resize(user: DashboardDriver, width: int, height: int) -> None:
    """Set the size of the browser's viewport in CSS pixels."""
    size = {"width": width, "height": height, "deviceScaleFactor": SCALE, "mobile": False}
    user.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)


def capture(user: DashboardDriver, name: str, *, height: int, width: int = DESKTOP_WIDTH) -> None:
    """Save the top of the current page as a PNG file with a palette, which keeps the file small."""
    resize(user, width, height)
    user.browser.execute_script("scrollTo(0, 0)")
    user.browser.execute_cdp_cmd("Input.dispatchMouseEvent", {"type": "mouseMoved", "x": 0, "y": 0})
    screenshot = user.browser.execute_cdp_cmd("Page.captureScreenshot", {"format": "png"})
    picture = Image.open(io.BytesIO(base64.b64decode(screenshot["data"]))).convert("RGB")
    picture.quantize(dither=Image.Dither.NONE).save(PICTURES / f"{name}.png", optimize=True)


if __name__ == "__main__":
    sys.exit(main())
