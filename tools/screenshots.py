"""Regenerate the README's dashboard screenshots, using the demo orders and a simulated carrier outage.

`make screenshots` writes them to docs/pictures. Review them before committing.
"""

import base64
import json
import re
import signal
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import islice
from pathlib import Path

from orderwright.entrypoints.demo import northwind, scenario
from tests.kit.program import Program
from tests.kit.servers.chromium import chromium, find_chromium
from tests.kit.servers.simulator import Simulator
from tests.kit.web.driver import DashboardDriver

PICTURES = Path(__file__).parents[1] / "docs" / "pictures"
SIZE = {"width": 1120, "height": 1052, "deviceScaleFactor": 1.25, "mobile": False}
STARTUP_LINK = re.compile(r"dashboard URL: (\S+)")
ORDERS, ORDERS_BEFORE_OUTAGE = 500, 430
BEHAVIOR = {**json.loads(scenario.BEHAVIOUR), "transit_jitter_ms": 90_000}
OUTAGE = {"faults_of": {"label": {"unavailable": 1.0}}}
EARLY_STAGES_EMPTY = ("placed 0", "approved 0", "authorized 0")
"""Pipeline page text that shows that every order has reached the label step."""
TIMEOUT_S = 300
NAME, PASSWORD = "ada", "seven ochre kettles sing"


def main() -> int:
    """Capture the pipeline page and an order page."""
    programs = find_chromium()
    if programs is None:
        print("screenshots require a browser (Debian: apt install chromium chromium-driver)", file=sys.stderr)
        return 1
    PICTURES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        directory = Path(name)
        directory.chmod(0o755)  # under root, the embedded PostgreSQL runs as another user
        program, simulator, address = stack.enter_context(installation(directory))
        user = DashboardDriver(stack.enter_context(chromium(programs)), address)
        user.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", SIZE)
        user.browser.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        user.start()
        user.sign_in(NAME, PASSWORD)
        run_scenario(program, simulator, user)
        capture(user, "pipeline")
        held = program.call("orders", "list", "--stage", "held", "--json").json()
        user.visit(f"/order/{max(held, key=lambda order: order['lines'])['order_id']}")
        user.wait_for_text("until an operator releases it.")
        capture(user, "order")
    return 0


@contextmanager
def installation(directory: Path) -> Iterator[tuple[Program, Simulator, str]]:
    """Run `orderwright dev` with the demo settings. Yield the CLI runner, the simulator and the dashboard URL."""
    settings = directory / "orderwright.toml"
    settings.write_text(scenario.settings_file(str(directory / "data")), encoding="utf-8")
    simulator = Simulator(directory, **BEHAVIOR)
    program = Program(directory, {"ORDERWRIGHT_CONFIG": str(settings), "ORDERWRIGHT_GATEWAY_URL": simulator.url})
    try:
        with program.running("dev") as dev:
            dev.await_output("dashboard URL")
            program.call("users", "add", NAME, "--role", "operate", stdin=PASSWORD.encode())
            goods = scenario.first_delivery(islice(northwind.submissions(), ORDERS))
            rows = [f"{warehouse},{sku},{units}" for (warehouse, sku), units in goods.items()]
            (directory / "goods.csv").write_text("\n".join(["warehouse,sku,quantity", *rows]), encoding="utf-8")
            program.call("stock", "receive", "--file", "goods.csv", "--delivery", "lorry-1")
            try:
                yield program, simulator, STARTUP_LINK.findall(dev.log.read_text(encoding="utf-8"))[-1]
            finally:
                dev.stop(signal.SIGINT)
    finally:
        simulator.kill()


def run_scenario(program: Program, simulator: Simulator, user: DashboardDriver) -> None:
    """Process most orders normally, then submit the rest during the outage."""
    orders = list(islice(northwind.order_lines(), ORDERS))
    submit(program, orders[:ORDERS_BEFORE_OUTAGE])
    user.visit("/pipeline")
    user.wait_for_text(*EARLY_STAGES_EMPTY, "planned 0", within_s=TIMEOUT_S)
    simulator.behave(**OUTAGE)
    submit(program, orders[ORDERS_BEFORE_OUTAGE:])
    user.visit("/pipeline")
    user.wait_for_text(*EARLY_STAGES_EMPTY, "calls blocked", "circuit breaker (1)", within_s=TIMEOUT_S)


def submit(program: Program, orders: list[bytes]) -> None:
    """Submit orders through the CLI."""
    (program.folder / "orders.jsonl").write_bytes(b"\n".join(orders))
    program.call("submit", "orders.jsonl")


def capture(user: DashboardDriver, name: str) -> None:
    """Save a screenshot of the current page."""
    picture = user.browser.execute_cdp_cmd("Page.captureScreenshot", {"format": "png"})
    (PICTURES / f"{name}.png").write_bytes(base64.b64decode(picture["data"]))


if __name__ == "__main__":
    sys.exit(main())
