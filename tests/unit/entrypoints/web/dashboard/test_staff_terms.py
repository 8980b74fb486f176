"""The staff pages replace the technical terms in the sentences that the CLI and the API also return."""

from datetime import UTC

from orderwright.application.pipeline.commands.result import Effect, StockChange, effect_text
from orderwright.domain.text import product, upper_first
from orderwright.domain.values import Money
from orderwright.entrypoints.web.dashboard.formatting import readable


def test_units_get_their_singular_or_plural_and_a_capture_is_a_charge():
    effect = Effect(captured=Money(amount=500, currency="EUR"), stock=(StockChange("north", "cup", 2),) * 11)
    shown = readable(UTC, upper_first(effect_text(effect, "x")))
    assert shown.startswith("Charge €5.00, ")
    assert shown.endswith(", add 2 units of 1 more SKU")


def test_a_product_name_keeps_these_terms():
    name = "Video capture USB 3, 2 unit(s)"
    assert readable(UTC, product(name)) == name
