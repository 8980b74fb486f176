"""`orderwright demo` processes all sample orders, and its totals match the gateway's ledger."""

import signal
from pathlib import Path

import pytest

from orderwright.entrypoints.demo.scenario import EDITS
from tests.kit.imports.exports import sample_rows, shopify_rows, write_rows
from tests.kit.program import Program

pytestmark = [pytest.mark.process, pytest.mark.night, pytest.mark.xdist_group("demo")]


@pytest.fixture(scope="module")
def finished_demo(tmp_path_factory: pytest.TempPathFactory) -> tuple[Program, dict[str, object]]:
    program = Program(tmp_path_factory.mktemp("demo"), {"DATABASE_URL": "host=127.0.0.1 port=9"})
    with program.running("demo", "--json", "--data-dir", "d", "--rate", "400") as demo:
        code = demo.process.wait(150)
        text = demo.log.read_text(encoding="utf-8")
    assert "Traceback" not in text
    report = next(line for line in text.splitlines() if line.startswith("{"))
    assert code == 0, text
    import json

    return program, json.loads(report)


def test_all_orders_close_and_totals_match(finished_demo: tuple[Program, dict[str, object]]) -> None:
    _, report = finished_demo
    returned, exchanged, reshipped = (report["people"][name] for name in ("returned", "exchanged", "reshipped"))  # type: ignore[index]
    assert min(returned, exchanged, reshipped) > 0
    orders = 830 + exchanged + reshipped
    assert (report["orders"], report["ended"], report["problems"]) == (orders, orders, [])
    assert report["ours"] == report["theirs"]
    assert report["people"]["cancelled"]  # type: ignore[index]
    assert report["people"]["released"]  # type: ignore[index]
    assert all(report["people"][name] for name in EDITS)  # type: ignore[index]
    assert report["faults"]
    assert [result["passed"] for result in report["techniques"].values()] == [True] * 5  # type: ignore[attr-defined]
    assert {"prepaid", "paid elsewhere", "partly paid elsewhere", "authorized"} <= set(report["sales"]["orders"])  # type: ignore[index]


def test_demo_includes_delivered_cancelled_and_voided_orders(finished_demo: tuple[Program, dict[str, object]]) -> None:
    _, report = finished_demo
    outcomes = {(axes["order"], axes["payment"]) for axes in report["axes"]}  # type: ignore[attr-defined]
    assert {("delivered", "paid"), ("cancelled", "voided")} <= outcomes


def test_orders_can_be_inspected_after_the_demo(finished_demo: tuple[Program, dict[str, object]]) -> None:
    program = Program(finished_demo[0].folder, {})
    assert program.call("orders", "show", "NW-10248", "--data-dir", "d", "--json").json()["order_id"] == "NW-10248"
    assert program.call("jobs", "audit", "--data-dir", "d").code == 0
    assert program.call("replay", "--verify", "--data-dir", "d").code == 0
    logs = "".join(path.read_text() for path in (program.folder / "d" / "logs").iterdir())
    assert "Traceback" not in logs
    assert not list((program.folder / "d").rglob("postmaster.pid"))


def test_demo_rejects_a_directory_with_other_files(standalone: Program, tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "thesis.txt").write_text("years of work")
    result = standalone.call("demo", "--data-dir", "mine")
    assert result.code == 3
    assert [path.name for path in (tmp_path / "mine").iterdir()] == ["thesis.txt"]


def test_demo_rejects_a_database_url(standalone: Program) -> None:
    assert standalone.call("demo", "--database-url", "host=127.0.0.1 port=9").code == 2


def test_second_demo_is_rejected_and_interrupt_stops_all_processes(standalone: Program) -> None:
    with standalone.running("demo", "--data-dir", "d") as demo:
        demo.await_output("two warehouses")
        second = standalone.call("demo", "--data-dir", "d")
        assert second.code == 3
        assert "a demo is already running in" in second.err
        assert demo.stop(signal.SIGINT).code == 130
    assert not list((standalone.folder / "d").rglob("postmaster.pid"))


def test_demo_processes_a_shop_export(standalone: Program, tmp_path: Path) -> None:
    pickup = shopify_rows({"Shipping Method": "Local pickup", "Fulfillment Status": "fulfilled"})
    export = write_rows(tmp_path / "export.csv", [*pickup, *sample_rows()[2:]])
    result = standalone.call("demo", "--orders", str(export), "--workers", "1", "--json", "--data-dir", "d")
    assert result.code == 0, result.err
    assert (result.json()["ended"], result.json()["stock"]["shipped"]) == (3, 12)
    assert (result.json()["techniques"], result.json()["restarts"]) == ({}, 0)
    assert sum(row["orders"] for row in result.json()["axes"]) == 3
