"""The destination countries follow ISO 3166."""

from orderwright.domain.countries import COUNTRIES


def test_the_table_has_the_iso_countries_and_kosovo():
    assert len(COUNTRIES) == 249 + 1
    assert "XK" in COUNTRIES
