"""Render a customer email, or send the emails of a `Shop` to a real SMTP server."""

import ssl
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import cache
from pathlib import Path
from unittest.mock import patch

from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.application.back_office.translations.catalogs import Catalogs
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.order.prices import EmailDetails
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.mail import notifier
from orderwright.infrastructure.gateways.mail.provider import SMTP
from orderwright.infrastructure.gateways.mail.rendering import Brand, EmailRenderer, RenderedEmail
from orderwright.infrastructure.gateways.mail.template_files import template_files
from orderwright.infrastructure.gateways.provider import AdapterContext
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks
from tests.kit.servers.smtp import SmtpServer, smtp_server

WAREHOUSE = {"name": "Shop", "street": "Weg 1", "postal_code": "10115", "city": "Berlin", "country": "DE"}
NO_DETAILS = EmailDetails()
_shared_tls_context = cache(ssl.create_default_context)  # a new one parses all certificate authorities


@contextmanager
def mail_server_of(shop, product_names=None, **settings) -> Iterator[SmtpServer]:
    """Let the shop's worker send its emails through the SMTP adapter with these settings."""
    with smtp_server() as server, ExitStack() as stack:
        defaults = {
            "mail_service": f"smtp://127.0.0.1:{server.port}",
            "mail_from": "Shop <orders@shop.example>",
            "warehouses": "north",
            "ship_from": {"north": WAREHOUSE},
        }
        loaded = load(defaults | settings, environment={})[0]
        # With the default settings, the startup check would validate the same built-in templates for every test.
        check = notifier.find_problems if settings else lambda _renderer: ()
        with patch.object(notifier, "find_problems", check), patch("ssl.create_default_context", _shared_tls_context):
            mail = SMTP.open(AdapterContext(loaded, stack, product_names=product_names))
        router = replace(shop.router, mail=mail)
        links = CustomerLinks.from_settings(loaded)
        shop.world._outside = DecryptingGateway(router, shop.world.key_store, shop.store.label_files, links)
        yield server


def text_of(message) -> str:
    return message.get_body(("plain",)).get_content().replace("\r\n", "\n").replace("\N{MULTIPLICATION SIGN}", "x")


def html_of(message) -> str:
    return message.get_body(("html",)).get_content()


def render(
    name: str,
    facts: Mapping[str, str],
    *,
    directory: Path | None = None,
    language: str = "en",
    tracking_url: str = "",
    details: EmailDetails = NO_DETAILS,
) -> RenderedEmail:
    renderer = email_renderer(directory, language=language, tracking_url=tracking_url)
    return renderer.render(name, facts, order="1001", to="Ada", details=details)


def email_renderer(
    directory: Path | None = None, *, brand: Brand | None = None, language: str = "en", tracking_url: str = ""
) -> EmailRenderer:
    return EmailRenderer(
        template_files(directory),
        brand=brand or Brand(name="Shop"),
        catalogs=Catalogs(language=language),
        links=TrackingLinks(tracking_url),
    )
