"""Which page a parcel can be followed on."""

import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways.mail.tracking_links import TrackingLinks

OURS, ACME = "https://shop.example/parcels/{tracking}", "https://acme.example/?id={tracking}"


@pytest.mark.parametrize("name", ["Royal Mail", "ROYAL_MAIL", "royal-mail"])
def test_a_carrier_is_known_however_its_name_is_written(name: str) -> None:
    assert TrackingLinks().of(name, "AB 1").endswith("royalmail.com/track-your-item#/tracking-results/AB%201")


def test_the_page_for_one_carrier_comes_before_the_one_for_all_and_that_before_the_carrier_s_own() -> None:
    links = TrackingLinks(OURS, {"Acme Parcels": ACME})
    assert links.of("acme parcels", "7") == "https://acme.example/?id=7"
    assert links.of("UPS", "7") == links.of("", "7") == "https://shop.example/parcels/7"


def test_of_an_unknown_carrier_and_of_a_parcel_without_a_number_there_is_no_page() -> None:
    assert TrackingLinks().of("Acme", "7") == ""
    assert TrackingLinks(OURS).of("UPS", "") == ""


def test_a_page_has_a_place_for_the_number() -> None:
    with pytest.raises(Misconfigured, match="acme is a web address with {tracking} in it"):
        TrackingLinks(urls={"acme": "https://acme.example/"})
