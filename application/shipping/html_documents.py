"""Render packing slips and SVG labels as self-contained HTML files.

The format is HTML because a browser can display postal addresses in any language.
"""

from base64 import b64encode
from collections.abc import Sequence
from hashlib import sha256
from typing import NamedTuple

import structlog
import zxingcpp

from orderwright.application.files.html_templates import html_environment
from orderwright.application.settings.branding import read_logo, shop_name
from orderwright.application.settings.startup_settings import Settings
from orderwright.application.shipping.pick_list import PickListEntry
from orderwright.domain.errors import Misconfigured

log = structlog.get_logger()
HTML = "text/html"

_SCRIPT = 'const button = document.querySelector("button"); button.hidden = false; button.onclick = () => print();'
CONTENT_SECURITY_POLICY = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'; "
    f"script-src 'sha256-{b64encode(sha256(_SCRIPT.encode()).digest()).decode()}'"
)


class Slip(NamedTuple):
    """The contents of a packing slip. `warning` says why the parcel must not ship, or is empty."""

    parcel: PickListEntry
    barcode: str
    warning: str
    backordered: Sequence[tuple[str, str, int]]  # SKU, name and quantity


def render_slips(slips: Sequence[Slip], settings: Settings) -> bytes:
    """Embed the shop's logo once for all slips. A missing logo file must not stop the warehouse."""
    logo = ""
    if settings.customer_logo:
        try:
            logo = _data_url(*read_logo(settings.customer_logo))
        except Misconfigured as error:
            log.warning("packing slips have no logo", reason=str(error))
    template = _TEMPLATES.get_template("packing_slips.html")
    return template.render(slips=slips, shop=shop_name(settings), logo=logo).encode()


def render_svg_labels(labels: Sequence[bytes]) -> bytes:
    """Embed each label as an image, so that the browser runs no scripts from the carrier."""
    return _TEMPLATES.get_template("svg_labels.html").render(labels=labels).encode()


def _data_url(content: bytes, media_type: str = "image/svg+xml") -> str:
    return f"data:{media_type};base64,{b64encode(content).decode()}"


def _code128(text: str) -> bytes:
    return zxingcpp.write_barcode_to_svg(zxingcpp.create_barcode(text, zxingcpp.BarcodeFormat.Code128)).encode()


_TEMPLATES = html_environment(__package__)
_TEMPLATES.filters |= {"svg_url": _data_url, "code128": _code128}
_TEMPLATES.globals |= {"script": _SCRIPT, "policy": CONTENT_SECURITY_POLICY}
