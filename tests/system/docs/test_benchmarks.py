"""Test how benchmark results are aggregated and written to the benchmarks page."""

from benchmarks.result_tables import PAGE, Figure, rows, text, update_page


def test_update_replaces_only_the_results_table() -> None:
    page = PAGE.read_text(encoding="utf-8")
    first = update_page(page, ["machine: one"], rows([Figure(name="flow", value=1234.5, unit="orders/s")]))
    second = update_page(first, ["machine: two"], rows([Figure(name="flow", value=0.5, unit="orders/s")]))
    assert "| flow | 1,234 orders/s |" in first
    assert "| flow | 0.5 orders/s |" in second
    assert "machine: one" not in second
    before, after = page.partition("<!-- figures -->")[0], page.partition("<!-- end of the figures -->")[2]
    assert second.startswith(before)
    assert second.endswith(after)


def test_a_range_is_shown_only_for_several_rounds() -> None:
    page = PAGE.read_text(encoding="utf-8")
    figures = [Figure(name="flow", value=value, unit="orders/s") for value in (100, 900, 200)]
    assert "| flow | 200 orders/s (median; range 100 - 900) |" in update_page(page, [], rows(figures))
    assert "| flow | 100 orders/s |" in update_page(page, [], rows(figures[:1]))
    assert "100 - 100" not in text(rows(figures[:1]))


def test_the_page_omits_diagnostic_rows() -> None:
    results = rows([Figure(name="idle: worker", value=1, unit="% of a core")])
    assert "idle: worker" not in update_page(PAGE.read_text(encoding="utf-8"), [], results)
    assert "idle: worker" in text(results)


def test_each_figure_is_the_median_of_its_rounds() -> None:
    rounds = [Figure(name="flow", value=value, unit="orders/s", cost_us=(value, 10)) for value in (100, 900, 200)]
    [row] = rows([*rounds])
    assert (row.value, row.worker_us, row.postgres_us) == (200, 200, 10)
    assert "100 - 900" in text([row])
