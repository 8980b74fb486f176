"""Test that the chart of the benchmarks shows the saved results."""

import re

import pytest

from benchmarks.chart import AXIS_WIDTH, AXIS_X, PICTURE, RESULTS, TABLES, Bar, Panel, draw, load_panels, summarize
from benchmarks.manual_tables import BENCHMARKS
from benchmarks.peers.tables import LABELS, THROUGHPUT_CASES
from benchmarks.saved_results import SavedResults, load_results
from tests.kit.paths import ROOT

PANEL = Panel(title="Rate", note="", groups={"case": [Bar("Orderwright", [40, 50, 100]), Bar("Peer", [10, 25, 20])]})


def test_the_committed_picture_is_drawn_from_the_committed_results() -> None:
    assert PICTURE.read_text(encoding="utf-8") == draw(load_panels()), "run `python -m benchmarks.chart`"


@pytest.mark.parametrize("file", TABLES)
def test_the_tables_in_the_manual_show_the_committed_results(file: str) -> None:
    for path, text in TABLES[file](load_results(RESULTS / file)).items():
        assert path.read_text(encoding="utf-8") == text, "run `python -m benchmarks.chart`"


def test_the_tables_of_the_peers_give_medians_and_the_ratio_within_rounds() -> None:
    costs = {"cpu_ms_per_order": 8, "memory_mb": 300, "postgres_mb": 90}
    rates = {"orderwright": (40, 50, 100), "dbos-steps": (10, 25, 20)}
    throughput = {name: [{"orders_per_s": rate, **costs} for rate in rates[name]] for name in rates}
    crash = {"repeated": 9, "repeated_money_goods": 2, "unrecorded": 7, "unrecorded_money_goods": 1}
    crash |= {"open_orders": 20, "lookups": 3}
    cases = dict.fromkeys(THROUGHPUT_CASES, throughput) | {
        "lone": {name: [{"payment_ms": 7.44, "statements": 30}] for name in LABELS},
        "crash": {name: [crash] for name in LABELS},
    }

    page = TABLES["peers.json"](SavedResults(machine=[], versions={}, cases=cases))[BENCHMARKS]

    assert "| 1 client | DBOS, steps | 20 | 4.00 | 8.0 | 300+90 |\n" in page
    assert "| DBOS, steps | 7.4 | 30 | 20 | 9 (2) | 7 (1) | 3 |\n" in page


def test_the_readme_repeats_the_ratios_of_the_manual() -> None:
    measured = re.findall(r"(?m)^\| 8 clients \| \w+, .*? \| \d+ \| ([\d.]+) ", BENCHMARKS.read_text(encoding="utf-8"))
    performance = (ROOT / "README.md").read_text(encoding="utf-8").partition("## Performance")[2]

    assert re.findall(r"\| (\d[\d.]*) ", performance) == [f"{float(ratio):.1f}" for ratio in measured]


def test_bars_start_at_zero_and_end_at_the_median() -> None:
    widths = re.findall(rf'<rect x="{AXIS_X}" y="\d+" width="([\d.]+)"', draw([PANEL]))

    assert [100 * float(width) / AXIS_WIDTH for width in widths] == pytest.approx([50, 20])


def test_a_ratio_compares_the_rates_of_the_same_round() -> None:
    *_, ratio = summarize(PANEL)

    assert ratio.endswith(" 4 (2 - 5)")
