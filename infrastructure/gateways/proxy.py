"""Choose the proxy for outgoing HTTPS requests, based on the environment variables `HTTPS_PROXY` and `NO_PROXY`.

The variables `https_proxy` and `no_proxy` override their uppercase equivalents.
"""

import os
from base64 import b64encode
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from urllib.parse import unquote_to_bytes, urlsplit

from orderwright.application.support.diagnostics.logger import get_logger

log = get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class Proxy:
    """An HTTP proxy that supports CONNECT. `credentials` are encoded for Basic authentication."""

    host: str
    port: int
    credentials: str = field(default="", repr=False)


def proxy_for(host: str, port: int) -> Proxy | None:
    """Return the proxy for a remote host, or None to connect directly.

    An unsupported proxy URL only causes a warning, so that an installation that connects directly keeps starting.
    """
    url = _variable("https_proxy")
    exclusions = _variable("no_proxy").lower().replace(",", " ").split()
    if not url or any(_matches(entry, host, port) for entry in exclusions):
        return None
    with suppress(ValueError):
        parts = urlsplit(url if "://" in url else f"http://{url}")
        if parts.scheme == "http" and parts.hostname and not (parts.path.strip("/") or parts.query or parts.fragment):
            login = unquote_to_bytes(f"{parts.username}:{parts.password or ''}") if parts.username else b""
            return Proxy(host=parts.hostname, port=parts.port or 80, credentials=b64encode(login).decode())
    log.warning(
        "HTTPS_PROXY is not supported in this form; connecting directly",
        service=host,
        advice="use http://[user:password@]host:port with percent-encoded credentials, or add the host to NO_PROXY",
    )
    return None


def _variable(name: str) -> str:
    return os.environ.get(name, os.environ.get(name.upper(), "")).strip()


def _matches(entry: str, host: str, port: int) -> bool:
    """Match a NO_PROXY entry: `*`, a network, or an address or domain (including subdomains) with an optional port."""
    name = entry.removesuffix(f":{port}").strip("[]")
    if name == "*":
        return True
    try:
        return ip_address(host) in ip_network(name, strict=False)
    except ValueError:
        return f".{host.rstrip('.')}".endswith(f".{name.strip('*.')}")
