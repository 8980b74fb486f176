"""Test that the chart of the benchmarks shows the saved results."""

import re

import pytest

from benchmarks.chart import AXIS_WIDTH, AXIS_X, PICTURE, RESULTS, Bar, Panel, draw, load_panels, summarize
from benchmarks.fleet.tables import updated_pages
from benchmarks.saved_results import load_results

PANEL = Panel(title="Rate", note="", groups={"case": [Bar("Orderwright", [40, 50, 100]), Bar("Peer", [10, 25, 20])]})


def test_the_committed_picture_is_drawn_from_the_committed_results() -> None:
    assert PICTURE.read_text(encoding="utf-8") == draw(load_panels()), "run `python -m benchmarks.chart`"


def test_the_fleet_tables_in_the_manual_show_the_committed_results() -> None:
    for path, text in updated_pages(load_results(RESULTS / "fleet.json")).items():
        assert path.read_text(encoding="utf-8") == text, "run `python -m benchmarks.chart`"


def test_bars_start_at_zero_and_end_at_the_median() -> None:
    widths = re.findall(rf'<rect x="{AXIS_X}" y="\d+" width="([\d.]+)"', draw([PANEL]))

    assert [100 * float(width) / AXIS_WIDTH for width in widths] == pytest.approx([50, 20])


def test_a_ratio_compares_the_rates_of_the_same_round() -> None:
    *_, ratio = summarize(PANEL)

    assert ratio.endswith(" 4 (2 - 5)")
