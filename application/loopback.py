"""Recognize loopback hosts, whose traffic never leaves this machine."""

from ipaddress import ip_address


def is_loopback(host: str) -> bool:
    """Return whether `host` is `localhost` or a loopback address. Other names are not resolved."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
