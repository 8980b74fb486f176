"""Test how benchmark results are aggregated and written to the benchmarks page."""

from benchmarks.result_tables import PAGE, Figure, rows, text, update_page


def test_update_replaces_only_the_results_table() -> None:
    page = PAGE.read_text(encoding="utf-8")
    first = update_page(page, ["machine: one"], rows([Figure(name="flow", value=1234.5, unit="orders/s")]))
    second = update_page(first, ["machine: two"], rows([Figure(name="flow", value=0.5, unit="orders/s")]))
    assert "| flow | 1,234 | orders/s |" in first
    assert "| flow | 0.5 | orders/s |" in second
    assert "machine: one" not in second
    before, after = page.partition("<!-- figures -->")[0], page.partition("<!-- end of the figures -->")[2]
    assert second.startswith(before)
    assert second.endswith(after)


def test_each_figure_is_the_median_of_its_rounds() -> None:
    rounds = [Figure(name="flow", value=value, unit="orders/s", cost_us=(value, 10)) for value in (100, 900, 200)]
    [row] = rows([*rounds])
    assert (row.value, row.worker_us, row.postgres_us) == (200, 200, 10)
    assert "100 - 900" in text([row])
