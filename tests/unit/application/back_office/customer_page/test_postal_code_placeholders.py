"""A postal code that anyone could guess does not unlock the customer's page."""

import pytest

from orderwright.application.back_office.customer_page.orders import OpenedOrder
from orderwright.domain.personal import Person
from orderwright.domain.values import Address


def address(country, postal_code):
    return Address(name="Test Customer", street="1 Test Road", city="Town", country=country, postal_code=postal_code)


def unlocking_code(**addresses):
    return OpenedOrder(view=None, events=(), person=Person(**addresses), now=None).postal_code


@pytest.mark.parametrize(
    ("country", "given", "expected"),
    [
        *(("AE", placeholder, "") for placeholder in ("None", "null", "N/A", "00000", "XXXXX", "Dubai")),
        ("US", "undefined", ""),
        ("HK", "999077", ""),
        ("HK", "852", ""),
        ("CN", "999077", ""),
        ("MO", "999078", ""),
        ("CN", "100000", "100000"),
        ("GB", "SW1A 1AA", "sw1a1aa"),
        ("IS", "101", "101"),
    ],
)
def test_a_placeholder_counts_as_no_postal_code(country, given, expected):
    assert unlocking_code(ship_to=address(country, given)) == expected


def test_the_billing_address_replaces_a_placeholder():
    assert unlocking_code(ship_to=address("HK", "999077"), bill_to=address("DE", "10119")) == "10119"
