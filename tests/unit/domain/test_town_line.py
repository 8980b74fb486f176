"""The line with the city follows the format of the destination country."""

import pytest

from orderwright.domain.town_line import town_line


@pytest.mark.parametrize(
    ("country", "city", "region", "postal_code", "expected"),
    [
        ("PR", "San Juan", "PR", "00901", "San Juan PR 00901"),
        ("GU", "Tamuning", "GU", "96913", "Tamuning GU 96913"),
        ("VI", "St Thomas", "VI", "00802", "St Thomas VI 00802"),
        ("JE", "St Helier", None, "JE2 3NN", "St Helier JE2 3NN"),
        ("ZA", "Cape Town", None, "8001", "Cape Town 8001"),
        ("SG", "Singapore", None, "238801", "Singapore 238801"),
        ("BR", "São Paulo", "SP", "01310-100", "São Paulo SP 01310-100"),
        ("JP", "Chiyoda-ku", "Tokyo", "100-0005", "Chiyoda-ku Tokyo 100-0005"),
        ("IN", "Mumbai", "Maharashtra", "400001", "Mumbai 400001 Maharashtra"),
        ("LV", "Rīga", None, "LV-1050", "Rīga LV-1050"),
        ("HU", "Budapest", None, "1051", "1051 Budapest"),
        ("IT", "Roma", "RM", "00184", "00184 Roma RM"),
        ("HK", "Kowloon", None, None, "Kowloon"),
    ],
)
def test_the_postal_code_is_where_the_country_writes_it(country, city, region, postal_code, expected):
    assert town_line(city, region, postal_code, country) == expected
