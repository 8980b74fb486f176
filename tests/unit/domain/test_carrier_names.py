"""The names of carriers that customers and shops see."""

import pytest

from orderwright.domain.carrier_names import common_carrier_name


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("FedExDefault", "FedEx"),
        ("FedexSmartPost", "FedEx"),
        ("UPSDAP", "UPS"),
        ("DHLExpress", "DHL Express"),
        ("DhlEcs", "DHL eCommerce"),
        ("CanadaPost", "Canada Post"),
        ("royal mail", "Royal Mail"),
        ("Bike Courier", "Bike Courier"),
        ("", ""),
    ],
)
def test_a_known_carrier_gets_shopifys_spelling_and_any_other_keeps_its_name(stored, shown):
    assert common_carrier_name(stored) == shown
    assert common_carrier_name(shown) == shown
