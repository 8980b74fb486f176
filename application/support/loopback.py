"""Recognize loopback hosts, whose traffic never leaves this machine."""

from ipaddress import ip_address
from urllib.parse import urlsplit


def is_loopback(host: str) -> bool:
    """Return whether `host` is `localhost` or a loopback address. Other names are not resolved."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def is_loopback_url(url: str) -> bool:
    """Return whether the URL is valid and names a loopback host."""
    try:
        return is_loopback(urlsplit(url).hostname or "")
    except ValueError:
        return False
