"""Test how the rounds of a benchmark are aggregated."""

from benchmarks.result_tables import Figure, median_and_range, ratios, rows, text


def test_a_range_is_shown_only_for_several_rounds() -> None:
    assert median_and_range([100, 1900, 200]) == "200 (100 - 1,900)"
    assert median_and_range([100]) == "100"
    assert "100 - 100" not in text(rows([Figure(name="flow", value=100, unit="orders/s")]))


def test_a_ratio_compares_the_values_of_one_round() -> None:
    assert ratios([100, 300], [50, 600]) == [2, 0.5]


def test_each_figure_is_the_median_of_its_rounds() -> None:
    rounds = [Figure(name="flow", value=value, unit="orders/s", cost_us=(value, 10)) for value in (100, 900, 200)]
    [row] = rows([*rounds])
    assert (row.value, row.worker_us, row.postgres_us) == (200, 200, 10)
    assert "100 - 900" in text([row])
