"""Check the manual's examples with mypy, pyright and the TypeScript compiler, as a user's project would."""

import json
import re
import shlex
import subprocess
import sys

import pytest

from tests.kit.docs.page import Page
from tests.kit.node.tools import install_node_tools
from tests.kit.paths import ROOT
from tests.kit.web.api_server import api_server
from tests.system.docs.pages import PAGES

pytestmark = pytest.mark.xdist_group("node")

# The names that a page's examples take from the reader's own program.
CONTEXT = {
    "docs/how-to/outgoing-webhooks.md": "csrf_exempt = settings = HttpResponse = Order = cast(Any, 0)\n",
    "docs/how-to/move-from-another-system.md": "from orderwright import Client\nclient = Client.connect()\n",
    "docs/how-to/own-storefront.md": "from orderwright import Client\nclient = Client.connect()\n",
    "docs/how-to/python-client.md": "import pytest\n",
    "docs/how-to/submit-orders.md": "connection = basket_id = cast(Any, 0)\norder: dict[str, Any] = {}\n",
}
# Both checkers must report each line that ends in `# wrong`, and no other. `# wrong: NAME` applies to one checker.
PROGRAM = """
from collections.abc import Mapping
from typing import Any, TypedDict, assert_type

from orderwright import AsyncClient, Client, OrderInput, OrderProducer, Subscription, adapters, outbox
from orderwright import Clientt  # wrong
from orderwright.commands import HoldOrder
from orderwright.commands import HoldOrderr  # wrong
from orderwright.events import Envelope, HoldPlaced, OrderPlaced
from orderwright.events import OrderPlacedd  # wrong
from orderwright.models import Orderr  # wrong
from orderwright.models import Order, OrderStatus


class OwnOrder(TypedDict):
    order_id: str


def released(client: Client, parsed: dict[str, Any], mapping: Mapping[str, Any], own: OwnOrder, text: str) -> None:
    lines = [{"sku": "CUP", "quantity": 1, "amount": 5}]
    address = {"name": "A", "street": "B", "city": "C", "country": "GB"}
    order = {HEAD, "lines": lines, "ship_to": address}
    client.submit({HEAD, "lines": lines, "ship_to": address, "payment": parsed, "service": text})
    client.submit({HEAD, "lines": [{"sku": sku, "quantity": 1, "amount": 5} for sku in text.split()]})
    client.submit(order)
    client.submit(order | {"order_id": "2"})
    client.submit({**parsed, "order_id": "2"})
    client.submit_many([parsed, mapping, own, text, text.encode()])
    client.submit_many([{HEAD, "lines": [{"sku": "CUP", "quantity": 1, "amount": 5}]}])
    client.submit_many([parsed for _ in text])
    outbox.submit(object(), mapping)
    status: str = client.get_order("1").status
    client.list_orders(status=parsed[status])
    client.list_returns(status="requested")


def mistakes(client: Client, producer: OrderProducer, order: Order, status: OrderStatus) -> None:
    client.submit({"order_idd": 1})  # wrong
    client.submit({HEAD, "lines": [], "emial": "a@example.com"})  # wrong
    client.submit({HEAD, "lines": [{"sku": "CUP", "quantitiy": 1, "amount": 5}]})  # wrong
    client.submit({HEAD, "lines": [], "payment": {"tokn": "a"}})  # wrong: mypy
    client.submit_many([{HEAD, "line": []}])  # wrong
    producer.submit({HEAD, "line": []})  # wrong
    outbox.submit(object(), {HEAD, "line": []})  # wrong
    annotated: OrderInput = {HEAD, "lines": [], "emial": "a@example.com"}  # wrong
    client.submit(annotated)
    client.wait_for("1", "shiped")  # wrong
    client.list_orders(status="shiped")  # wrong
    client.list_orders(status=status, payment_status="payed")  # wrong
    client.list_returns(status="aproved")  # wrong
    print(order.status == "shipped", order.outcome == "delivered")
    print(order.status == "shiped")  # wrong
    print(order.outcome == "canceled")  # wrong
    print(order.parcels[0].status == "labeled")  # wrong


def feed(client: Client, subscription: Subscription) -> None:
    for placed in client.events(types=[OrderPlaced]):
        assert_type(placed.event, OrderPlaced)
        print(placed.event.totl)  # wrong
    for either in client.events(types=[OrderPlaced, HoldPlaced]):
        print(either.event.total)  # wrong: pyright
        if isinstance(either.event, OrderPlaced):
            print(either.event.total)
    assert_type(next(client.events()), Envelope[Any])
    assert_type(next(client.events(types=[])), Envelope[Any])
    assert_type(next(client.events(types=["OrderPlaced"])), Envelope[Any])
    assert_type(next(client.events(types=[OrderPlaced, "HoldPlaced"])), Envelope[Any])

    def handle(envelope: Envelope[OrderPlaced]) -> None:
        print(envelope.event.totl)  # wrong

    subscription.run(handle)


class LabelSeller:
    def buy_label(self, request: adapters.BuyLabel) -> Any:
        assert_type(request.person.ship_to, adapters.Address)

    def refund_label(self, request: adapters.RefundLabel) -> Any: ...
    def track(self, request: adapters.TrackParcel) -> Any: ...
    def inquire(self, request: object) -> None: ...


carrier: adapters.Carrier = LabelSeller()


async def asynchronous(client: AsyncClient) -> None:
    assert_type(await client.get_order(order_id="1", personal_data=True), Order)
    await client.execute(HoldOrder("1"), key="1")
    await client.submit({HEAD, "lines": []})
    await client.submit({HEAD, "line": []})  # wrong
    await client.get_order("1", personal=True)  # wrong
    await client.wait_for("1", "shiped")  # wrong
    async for placed in client.events(types=[OrderPlaced]):
        assert_type(await client.get_order("1", as_of=placed.position), Order)
        print(placed.event.totl)  # wrong
    async for named in client.events(types=[OrderPlaced, "HoldPlaced"]):
        assert_type(named, Envelope[Any])
""".replace("HEAD", '"order_id": "1", "currency": "EUR", "shipping": 0, "total": 5')
# The guide's example reads the order that these requests create, partly cancel and find in the event feed.
TYPESCRIPT_REQUESTS = """
await api.POST("/orders", {
  body: {
    order_id: "#2026/7", currency: "EUR", shipping: 490, total: 3080,
    lines: [{ sku: "CUP-BLUE", name: "Blue cup", quantity: 2, amount: 2590 }],
    ship_to: { name: "Example Customer", street: "1 High St", postal_code: "N1 9GU", city: "London", country: "GB" },
    payment: { token: "tok_1NvX" },
  },
});
const { data: result } = await api.POST("/orders/{order_id}/cancel", {
  params: { path, header: { "Idempotency-Key": "ticket-18" } },
  body: { lines: [{ line: 1, quantity: 1 }] },
});
console.log(result?.status);
const { data: page } = await api.GET("/events", { params: { query: { after: 0, types: ["OrderPlaced"] } } });
for (const item of page?.items ?? []) {
  if (item.type === "OrderPlaced") console.log(item.order_id, item.event.total.amount);
}
"""
TYPESCRIPT_MISTAKES = """
import type { webhooks } from "./api.js";
type Shipped = webhooks["parcel.shipped"]["post"]["requestBody"]["content"]["application/json"];
// @ts-expect-error
order?.status === "shiped";
// @ts-expect-error
await api.POST("/orders/{order_id}/refund", { params: { path }, body: { amount: "5" } });
// @ts-expect-error
page?.items.map((item) => item.type === "OrderClosed" && item.event.tracking);
await api.POST("/orders/{order_id}/refund", { params: { path }, body: { amount: 5 } });
await api.POST("/orders/{order_id}/edit", { params: { path }, body: { swap: [{ line: 1, sku: "CUP" }] } });
export const tracking = (message: Shipped): string | null => message.data.tracking_number;
"""


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    return install_node_tools(tmp_path_factory.mktemp("node"))


def run(*command, at):
    return subprocess.run(command, cwd=at, capture_output=True, text=True, check=False)


@pytest.fixture
def project(tmp_path):
    """A module for each page, and the modules that the examples import."""
    for name, page in PAGES.items():
        if blocks := page.blocks("python"):
            source = "\n".join(["from typing import Any, cast", CONTEXT.get(name, ""), *blocks])
            if name == "docs/how-to/event-feed.md":  # its blocks are separate files
                source, *others = blocks
                (tmp_path / "daily_revenue.py").write_text(others[0], encoding="utf-8")
                (tmp_path / "test_revenue.py").write_text("\n".join(others[1:]), encoding="utf-8")
            (tmp_path / f"{re.sub(r'[^A-Za-z]', '_', name)}.py").write_text(source, encoding="utf-8")
    (tmp_path / "shop.py").write_text("from typing import Any\nerp: Any = None\n")
    (tmp_path / "depot_sdk.py").write_text(
        "from typing import Any\nDepot: Any = None\nConflict: Any = None\nSandbox: Any = None\n"
    )
    (tmp_path / "program.py").write_text(PROGRAM)
    return tmp_path


def wrong_lines(checker):
    lines = enumerate(PROGRAM.splitlines(), start=1)
    return {("program.py", number) for number, line in lines if line.endswith(("# wrong", f"# wrong: {checker}"))}


def test_mypy_accepts_the_examples_and_reports_misspellings(project):
    options = ["--strict", "--allow-untyped-defs", "--allow-untyped-calls", "--allow-untyped-decorators"]
    cache = f"--cache-dir={ROOT / '.mypy_cache' / 'examples'}"
    result = run(sys.executable, "-m", "mypy", *options, cache, ".", at=project)
    errors = {(file, int(line)) for file, line in re.findall(r"(?m)^(\S+):(\d+): error", result.stdout)}
    assert errors == wrong_lines("mypy"), result.stdout + result.stderr


@pytest.mark.night
def test_pyright_accepts_the_examples_and_reports_misspellings(project, programs):
    (project / "pyrightconfig.json").write_text(json.dumps({"reportUnnecessaryComparison": "error"}))
    result = run(programs / "pyright", "--pythonpath", sys.executable, at=project)
    errors = {(file, int(line)) for file, line in re.findall(r"(\w+\.py):(\d+):\d+ - error", result.stdout)}
    assert errors == wrong_lines("pyright"), result.stdout + result.stderr


@pytest.mark.night
def test_the_generated_typescript_client_compiles_and_sends_the_requests_of_the_guide(programs, database):
    guide, directory = Page("docs/how-to/http-api.md"), programs.parents[1]
    [example] = guide.blocks("ts")
    example = example.replace("const { data: order", TYPESCRIPT_REQUESTS + "const { data: order")
    with api_server(database) as api:
        _npx, generator, *arguments = shlex.split(guide.span("npx openapi-typescript"))
        arguments = [argument.replace("http://127.0.0.1:8080", api.url) for argument in arguments]
        result = run(programs / generator, *arguments, at=directory)
        assert result.returncode == 0, result.stdout + result.stderr
        example = f'const token = "{api.token}";\n{example.replace("http://127.0.0.1:8080", api.url)}'
        (directory / "example.mts").write_text(example, encoding="utf-8")
        (directory / "mistakes.mts").write_text(example + TYPESCRIPT_MISTAKES, encoding="utf-8")
        options = [
            "--strict",
            "--target",
            "es2022",
            "--module",
            "esnext",
            "--moduleResolution",
            "bundler",
            "--skipDefaultLibCheck",
        ]
        result = run(programs / "tsc", *options, "example.mts", "mistakes.mts", at=directory)
        assert result.returncode == 0, result.stdout + result.stderr
        result = run("node", "example.mjs", at=directory)
    assert result.stdout.splitlines() == ["applied", "#2026/7 3080", "cancelling"], result.stderr
