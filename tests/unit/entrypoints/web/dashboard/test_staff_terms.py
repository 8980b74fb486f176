"""The staff pages replace the technical terms in the sentences that the CLI and the API also return."""

from datetime import UTC

from orderwright.entrypoints.web.dashboard.formatting import readable, verbatim


def test_units_get_their_singular_or_plural_and_a_capture_is_a_charge():
    sentence = "Capture EUR 5.00: 1 unit(s) are reserved, and 2 paid unit(s) of 1 more SKU(s) remain"
    assert readable(UTC, sentence) == "Charge €5.00: 1 unit is reserved, and 2 paid units of 1 more SKU remain"


def test_a_product_name_keeps_these_terms():
    name = "Video capture USB 3, 2 unit(s)"
    assert readable(UTC, verbatim(name)).split() == name.split()
