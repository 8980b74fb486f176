"""The pictures of the README, taken anew: the demo's sample orders on their way, while the carrier sells no labels.

`make screenshots` writes them to docs/pictures. Look at them before you commit them.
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
from tests.browser.person import Person
from tests.e2e.program import Program
from tests.servers.chromium import chromium, find_chromium
from tests.servers.simulator import Simulator

PICTURES = Path(__file__).parents[1] / "docs" / "pictures"
SIZE = {"width": 1120, "height": 1052, "deviceScaleFactor": 1.25, "mobile": False}
PRINTED = re.compile(r"pages for people: (\S+)")
ORDERS, BEFORE = 500, 430
"""So many of them come, and so many before the outage."""
BEHAVIOUR = {**json.loads(scenario.BEHAVIOUR), "transit_jitter_ms": 90_000}
OUTAGE = {"faults_of": {"label": {"unavailable": 1.0}}}
EARLY = ("placed 0", "approved 0", "authorized 0")
"""On the page of the pipeline: all orders have come as far as the labels."""
WITHIN_S = 300
NAME, PASSWORD = "ada", "seven ochre kettles sing"


def main() -> int:
    """Take both."""
    programs = find_chromium()
    if programs is None:
        print("the pictures need a browser (Debian: apt install chromium chromium-driver)", file=sys.stderr)
        return 1
    PICTURES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        folder.chmod(0o755)  # the embedded PostgreSQL runs as somebody else where we are root
        program, world, address = stack.enter_context(installation(folder))
        ada = Person(stack.enter_context(chromium(programs)), address)
        ada.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", SIZE)
        ada.browser.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
        ada.begins()
        ada.signs_in(NAME, PASSWORD)
        sell(program, world, ada)
        take(ada, "pipeline")
        held = program.call("orders", "list", "--stage", "held", "--json").json()
        ada.goes_to(f"/order/{max(held, key=lambda order: order['lines'])['order_id']}")
        ada.awaits("until an operator releases it.")
        take(ada, "order")
    return 0


@contextmanager
def installation(folder: Path) -> Iterator[tuple[Program, Simulator, str]]:
    """All of it with the settings of the demo, an outside world to command, and the address of the pages."""
    settings = folder / "orderwright.toml"
    settings.write_text(scenario.settings_file(str(folder / "data")), encoding="utf-8")
    world = Simulator(folder, **BEHAVIOUR)
    program = Program(folder, {"ORDERWRIGHT_CONFIG": str(settings), "ORDERWRIGHT_GATEWAY_URL": world.url})
    try:
        with program.running("dev") as dev:
            dev.await_word("pages for people")
            program.call("users", "add", NAME, "--role", "operate", stdin=PASSWORD.encode())
            goods = scenario.first_delivery(islice(northwind.submissions(), ORDERS))
            rows = [f"{warehouse},{sku},{units}" for (warehouse, sku), units in goods.items()]
            (folder / "goods.csv").write_text("\n".join(["warehouse,sku,quantity", *rows]), encoding="utf-8")
            program.call("stock", "receive", "--file", "goods.csv", "--delivery", "lorry-1")
            try:
                yield program, world, PRINTED.findall(dev.log.read_text(encoding="utf-8"))[-1]
            finally:
                dev.end(signal.SIGINT)
    finally:
        world.kill()


def sell(program: Program, world: Simulator, person: Person) -> None:
    """Most orders go as far as they can; the last ones meet the outage."""
    orders = list(islice(northwind.order_lines(), ORDERS))
    submit(program, orders[:BEFORE])
    person.follows("Pipeline")
    person.awaits(*EARLY, "planned 0", within_s=WITHIN_S)
    world.behave(**OUTAGE)
    submit(program, orders[BEFORE:])
    person.follows("Pipeline")
    person.awaits(*EARLY, "open: nobody calls it", within_s=WITHIN_S)


def submit(program: Program, orders: list[bytes]) -> None:
    """As a shop does."""
    (program.folder / "orders.jsonl").write_bytes(b"\n".join(orders))
    program.call("submit", "orders.jsonl")


def take(person: Person, name: str) -> None:
    """What he sees now."""
    picture = person.browser.execute_cdp_cmd("Page.captureScreenshot", {"format": "png"})
    (PICTURES / f"{name}.png").write_bytes(base64.b64decode(picture["data"]))


if __name__ == "__main__":
    sys.exit(main())
