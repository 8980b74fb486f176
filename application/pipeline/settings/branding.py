"""The shop's name, logo and color, as the customer's page, emails and packing slips show them."""

from email.utils import parseaddr
from pathlib import Path
from typing import NamedTuple

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured

LOGO_TYPES = {".png": "png", ".jpg": "jpeg", ".jpeg": "jpeg", ".webp": "webp", ".svg": "svg+xml"}


class Asset(NamedTuple):
    content: bytes
    media_type: str


def shop_name(settings: Settings) -> str:
    """Return `customer_shop_name`, or else the name or the domain in `mail_from`. It is empty without either."""
    name, address = parseaddr(settings.mail_from)
    return settings.customer_shop_name or name or address.rpartition("@")[2]


def read_logo(path: Path) -> Asset:
    """Read the file of `customer_logo`. Raises `Misconfigured`."""
    try:
        return Asset(path.read_bytes(), f"image/{LOGO_TYPES[path.suffix.lower()]}")
    except KeyError:
        raise Misconfigured(f"customer_logo: the file name must end with one of {', '.join(LOGO_TYPES)}") from None
    except OSError as error:
        raise Misconfigured(f"customer_logo: {error}") from None


def text_color(background: str) -> str:
    """Return black or white, whichever has the higher WCAG contrast. That is at least 4.5:1 for every color."""
    channels = (value / 255 for value in bytes.fromhex(background[1:]))
    red, green, blue = (c / 12.92 if c <= 0.04045 else ((c + 0.055) / 1.055) ** 2.4 for c in channels)
    return "#000" if 0.2126 * red + 0.7152 * green + 0.0722 * blue > 0.179 else "#fff"
