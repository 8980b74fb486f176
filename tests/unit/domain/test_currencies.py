"""The supported currencies follow ISO 4217."""

from orderwright.domain.currencies import EXPONENTS


def test_each_currency_has_its_own_decimal_places():
    assert (EXPONENTS["EUR"], EXPONENTS["JPY"], EXPONENTS["KWD"]) == (2, 0, 3)


def test_placeholders_metals_and_withdrawn_currencies_are_not_supported():
    assert not {"XXX", "XTS", "XAU", "DEM", "HRK", "BGN"} & set(EXPONENTS)
