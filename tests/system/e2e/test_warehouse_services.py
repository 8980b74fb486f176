"""The manual's three warehouses, with real processes and a simulator for each external service."""

from contextlib import ExitStack

import pytest

from tests.kit.docs.page import Page
from tests.kit.program import order_line
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

PAGE = Page("docs/how-to/warehouse-service.md")
POSTER = [{"sku": "POSTER-A2", "quantity": 1, "amount": 500}]
IN_THE_US = {
    "name": "Test Customer",
    "street": "1 Test Street",
    "city": "Boston",
    "postal_code": "02101",
    "region": "MA",
    "country": "US",
}


@pytest.fixture
def printer(tmp_path):
    (tmp_path / "printer").mkdir()
    process = Simulator(tmp_path / "printer", seed=1, pick_ms=300)
    yield process
    process.kill()


def test_staff_a_logistics_provider_and_a_supplier_work_independently(program, simulator, printer, tmp_path):
    def submit(order_id, **changes):
        assert program.call("submit", "-", stdin=order_line(0, order_id=order_id, **changes)).code == 0

    def count(service, table):
        return service.rows(f"SELECT count(*) FROM {table}")[0][0]

    def breakers():
        return {row["dependency"]: row["state"] for row in program.call("breakers", "list", "--json").json()}

    def listed():
        return [row["order_id"] for row in program.call("parcels", "list", "--json").json()]

    _, toml = PAGE.blocks("toml")
    toml = toml.replace("https://logistics.example", simulator.url).replace("https://printer.example", printer.url)
    settings = f'gateway_url = "{simulator.url}"\nbreaker_minimum_calls = 3\nbreaker_open_cap_s = 2\n{toml}'
    (tmp_path / "orderwright.toml").write_text(settings, encoding="utf-8")
    (tmp_path / "logistics.token").write_text("token\n", encoding="utf-8")
    for warehouse in ("MAIN", "LOGISTICS"):
        assert program.call("stock", "receive", warehouse, "TEA", "10", "--delivery", "D-1").code == 0
    printer.kill()
    simulator.behave(pick_ms=3_600_000)
    with ExitStack() as stack:
        for role in ("worker", "relay", "projector"):
            stack.enter_context(program.running(role))
        for number in range(4):
            submit(f"P-{number}", lines=POSTER, total=500)
        await_that(lambda: breakers()["warehouse:PRINTER"] != "closed", within_s=60)
        submit("US-1", ship_to=IN_THE_US)
        submit("HOME-1")
        await_that(lambda: count(simulator, "picks") == 1 and listed() == ["HOME-1"], within_s=60)
        assert breakers()["warehouse:LOGISTICS"] == "closed"
        findings = {row["check"]: row["state"] for row in program.call("doctor", "--json").json()}
        assert [findings[f"warehouse:{name} service"] for name in ("LOGISTICS", "PRINTER")] == ["ok", "fail"]

        printer.restart()
        printer.behave(refused_pick_share=1)
        await_that(
            lambda: len(program.call("orders", "list", "--hold", "NO_WAREHOUSE", "--json").json()) == 4, within_s=60
        )
        printer.behave(refused_pick_share=0)
        release = PAGE.span("orderwright orders release").replace("WEB-2001", "P-0")
        assert program.call(*release.split()[1:]).code == 0
        await_that(lambda: count(simulator, "captures") == 1, within_s=60)
        await_that(lambda: "Northpost NP-" in program.call("orders", "show", "P-0", "--all").out)
        assert (count(printer, "picks"), count(simulator, "labels"), listed()) == (1, 2, ["HOME-1"])
        assert {row["warehouse"] for row in program.call("stock", "show", "--json").json()} == {"MAIN", "LOGISTICS"}
        assert [program.call(*command).code for command in (["reconcile"], ["replay", "--verify"])] == [0, 0]

    assert program.call(*PAGE.span("orderwright services check").split()[1:]).code == 0
    assert printer.rows("SELECT DISTINCT warehouse FROM picks") == [("PRINTER",)]
