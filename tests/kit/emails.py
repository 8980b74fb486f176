"""Render a customer email."""

from collections.abc import Mapping
from pathlib import Path

from orderwright.infrastructure.gateways.mail.rendering import EmailRenderer, RenderedEmail
from orderwright.infrastructure.gateways.mail.template_files import template_files
from orderwright.infrastructure.gateways.tracking_links import TrackingLinks


def render(
    name: str, facts: Mapping[str, str], *, directory: Path | None = None, language: str = "en", tracking_url: str = ""
) -> RenderedEmail:
    renderer = EmailRenderer(
        template_files(directory), shop="Shop", language=language, links=TrackingLinks(tracking_url)
    )
    return renderer.render(name, facts, order="1001", to="Ada")
