"""Order the city, the region and the postal code of an address, for packing slips, emails, pages and the CLI.

The orders follow the Latin-script formats in the address data of Google's libaddressinput (CC BY 4.0). Hungary's format
there has the street between the city and the code, so it keeps the usual form of one line, `1051 Budapest`.
"""

_COUNTRIES_BY_FORMAT = {
    "{city} {region} {code}": """
        AF AI AS AU BB BD BH BM BN BR BT CA CC CN CO CU CX EG FK FM GB GG GI GS GU HM HN ID IE IL IM IO IQ JE JO JP
        KE KH KP KR KY LB LK LS MH MM MN MP MT MV NA NF NP NZ PK PN PR PW RU SA SD SG SH SO SZ TC TH TW UA UM US VC
        VG VI VN ZA
    """,
    "{city} {code} {region}": "IN NG PE PG PH VE",
    "{region} {city} {code}": "CR IR LV",
    "{code} {region} {city}": "KZ RO",
}
_FORMATS = {country: form for form, countries in _COUNTRIES_BY_FORMAT.items() for country in countries.split()}


def town_line(city: str, region: str | None, postal_code: str | None, country: str) -> str:
    """Return the city, region and postal code in the order that the country's post uses."""
    form = _FORMATS.get(country, "{code} {city} {region}")
    return " ".join(form.format(city=city, region=region or "", code=postal_code or "").split())
