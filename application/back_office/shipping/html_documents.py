"""Render printable documents, such as SVG labels, as self-contained HTML files.

The format is HTML because a browser can display postal addresses in any language.
"""

from base64 import b64encode
from collections.abc import Sequence
from hashlib import sha256

import zxingcpp

from orderwright.application.support.files.html_templates import html_environment

HTML = "text/html"

_SCRIPT = 'const button = document.querySelector("button"); button.hidden = false; button.onclick = () => print();'
CONTENT_SECURITY_POLICY = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'; "
    f"script-src 'sha256-{b64encode(sha256(_SCRIPT.encode()).digest()).decode()}'"
)


def render_svg_labels(labels: Sequence[bytes]) -> bytes:
    """Embed each label as an image, so that the browser runs no scripts from the carrier."""
    return TEMPLATES.get_template("svg_labels.html").render(labels=labels).encode()


def data_url(content: bytes, media_type: str = "image/svg+xml") -> str:
    return f"data:{media_type};base64,{b64encode(content).decode()}"


def _code128(text: str) -> bytes:
    return zxingcpp.write_barcode_to_svg(zxingcpp.create_barcode(text, zxingcpp.BarcodeFormat.Code128)).encode()


TEMPLATES = html_environment(__package__)
TEMPLATES.filters |= {"svg_url": data_url, "code128": _code128}
TEMPLATES.globals |= {"script": _SCRIPT, "policy": CONTENT_SECURITY_POLICY}
