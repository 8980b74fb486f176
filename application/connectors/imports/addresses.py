"""Clean up the addresses of imported orders.

This module converts country names to country codes. It restores leading zeros that a spreadsheet removed from postal
codes. It rejects a shipping address that contains garbled characters.
"""

import re
from collections.abc import Mapping
from functools import cache
from unicodedata import normalize

from orderwright.application.pipeline.amounts import SCIENTIFIC_NOTATION
from orderwright.domain.countries import COUNTRIES
from orderwright.domain.errors import CommandRefused

GARBLED = "has characters that were lost or garbled by a wrong encoding"

_LANGUAGES = ("en", "de", "fr", "es", "it", "nl", "pt", "pl", "sv", "da", "nb", "fi", "cs", "tr", "ru", "ja", "zh")
_OTHER_NAMES = {
    "GB": ("UK", "Great Britain", "England", "Scotland", "Wales", "Northern Ireland", "Großbritannien"),
    "US": ("United States of America",),
    "NL": ("Holland", "The Netherlands"),
    "CZ": ("Czech Republic",),
    "HK": ("Hong Kong",),
    "IE": ("Republic of Ireland",),
    "KR": ("Republic of Korea", "Korea, Republic of"),
    "TR": ("Turkey",),
    "AE": ("UAE",),
}
_POSTAL_CODE_DIGITS = {
    **dict.fromkeys(("US", "PR", "VI", "DE", "FR", "IT", "ES", "FI", "MX", "MY", "TR", "KR", "UA", "LT", "SK"), 5),
    "AU": 4,
    "NZ": 4,
    "NO": 4,
    "DK": 4,
    "ZA": 4,
    "SG": 6,
    "RO": 6,
    "CO": 6,
    "JP": 7,
    "BR": 8,
}
_NUMERIC_POSTAL_CODE = re.compile(r"([0-9]+|[0-9]{1,3},[0-9]{3})(?:[.,]00?)?")
_CITY_STATES = {"SG": "Singapore", "GI": "Gibraltar", "MC": "Monaco", "VA": "Vatican City"}
_DAMAGED_TEXT = re.compile(r"\?\?|\?\w|\ufffd|[ÃÅ][\x80-\x9f\xa1-\xbfŸœ\u2013\u201a\u201e]")


def shipping_address(parts: Mapping[str, str]) -> dict[str, str]:
    """Return the address without empty fields. Raises `CommandRefused` if a parcel could be misaddressed."""
    address = {name: value for name, value in parts.items() if value}
    if not address:
        return address
    if _DAMAGED_TEXT.search(" ".join(address.values())):
        raise CommandRefused(
            f"{GARBLED}; submit the original export from the shop, or save your spreadsheet in the CSV UTF-8 format",
            field="ship_to",
        )
    country = address["country"] = _country_code(address.get("country", ""))
    for required, substitute in (("name", "company"), ("street", "street2")):
        if required not in address and substitute in address:
            address[required] = address.pop(substitute)
    if "city" not in address and country in _CITY_STATES:
        address["city"] = _CITY_STATES[country]
    if country == "JP" and address.get("city", "--") == "--" and "region" in address:
        address["city"] = address["region"]  # Amazon Japan puts the municipality in the street line
    if "postal_code" in address:
        address["postal_code"] = _postal_code(address["postal_code"], country)
    return address


def billing_address(parts: Mapping[str, str]) -> dict[str, str]:
    """Return the address, or an empty one if it is unusable. Wallet payments often leave it incomplete."""
    try:
        address = shipping_address(parts)
    except CommandRefused:
        return {}
    return address if address.keys() >= {"name", "street", "city"} else {}


def _country_code(text: str) -> str:
    if text.upper() in COUNTRIES:
        return text.upper()
    key = _name_key(text[:100])
    for language in _LANGUAGES if key else ():
        if code := _country_names(language).get(key):
            return code
    reason = "is not a known country; write its two-letter code, such as DE" if text else "is missing"
    raise CommandRefused(reason, field="ship_to.country")


@cache
def _country_names(language: str) -> dict[str, str]:
    from babel.core import Locale, get_global

    aliases = get_global("territory_aliases").items()
    names = {alias: codes[0] for alias, codes in aliases if len(alias) == 3 and len(codes) == 1}
    names |= {name: code for code, name in Locale(language).territories.items() if code in COUNTRIES}
    names |= {name: code for code, others in _OTHER_NAMES.items() for name in others}
    return {_name_key(name): code for name, code in names.items()}


def _name_key(name: str) -> str:
    """Ignore case, accents, punctuation and a code in brackets, as in `United States (US)`."""
    return re.sub(r"\(..\)|\band\b|\W", "", normalize("NFKD", name).casefold())


def _postal_code(text: str, country: str) -> str:
    if SCIENTIFIC_NOTATION.fullmatch(text):
        raise CommandRefused(
            "was rounded by a spreadsheet; use the original export from the shop. Alternatively, format the "
            "spreadsheet column as text and retype the postal code",
            field="ship_to.postal_code",
        )
    if not (match := _NUMERIC_POSTAL_CODE.fullmatch(text)):
        return text
    digits = match[1].replace(",", "")
    length = 9 if country == "US" and len(digits) > 5 else _POSTAL_CODE_DIGITS.get(country, 0)
    return digits.zfill(length) if len(digits) >= length - 2 else digits
