"""The shop's footer, legal links and addresses, as the emails, the customer's page and the packing slip show them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Self

from babel import Locale

from orderwright.application.back_office.translations.catalogs import Translator
from orderwright.application.pipeline.settings.startup_settings import LegalLink, Settings
from orderwright.domain.town_line import town_line
from orderwright.domain.values import Address


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopDetails:
    """`addresses` are by warehouse ID. Customers pick up parcels there, and send returns there."""

    footer: str = ""
    legal_links: Mapping[LegalLink, str] = field(default_factory=dict)
    addresses: Mapping[str, Address] = field(default_factory=dict)

    @classmethod
    def from_settings(cls, settings: Settings) -> Self:
        addresses = {warehouse: sender.address() for warehouse, sender in settings.ship_from.items()}
        return cls(footer=settings.customer_footer, legal_links=settings.customer_legal_links, addresses=addresses)

    def variables(self, t: Translator) -> dict[str, object]:
        """Return the template variables `footer` (lines), `legal_links` (label and URL) and `address_of` (lines)."""

        def address_of(warehouse: str) -> list[str]:
            return address_lines(self.addresses[warehouse], t.locale) if warehouse in self.addresses else []

        footer = [line.strip() for line in t("footer", footer=self.footer).splitlines() if line.strip()]
        links = [(t(f"link_{kind}"), url.replace("{language}", t.language)) for kind, url in self.legal_links.items()]
        return {"footer": footer, "legal_links": links, "address_of": address_of}


def address_lines(address: Address, locale: Locale) -> list[str]:
    """Return the lines of a postal address, with the country's name in the reader's language."""
    town = town_line(address.city, address.region, address.postal_code, address.country)
    country = locale.territories.get(address.country, address.country)
    lines = (address.company, address.name, address.street, address.street2, town, country)
    return [line for line in lines if line]
