"""Identify the client of a request that may have passed through the reverse proxy in the `web_proxy` setting."""

from ipaddress import IPv6Address, ip_address, ip_network

from werkzeug import Request

from orderwright.domain.errors import Misconfigured


class TrustedProxy:
    """The addresses whose request headers are trusted. An invalid `network` raises `Misconfigured`."""

    def __init__(self, network: str) -> None:
        try:
            self._network = ip_network(network, strict=False)
        except ValueError:
            raise Misconfigured(
                "web_proxy: must be an IP address or network, such as 10.0.0.7 or 10.0.0.0/24"
            ) from None

    def client_ip(self, request: Request) -> str:
        """Return the client's IP address. Behind the proxy, use the last X-Forwarded-For entry."""
        forwarded = request.headers.get("X-Forwarded-For", "").rpartition(",")[2].strip()
        return (forwarded[:64] if self.sent(request) else "") or request.remote_addr or "?"

    def sent(self, request: Request) -> bool:
        """Return whether the request came from the proxy."""
        try:
            address = ip_address(request.remote_addr or "")
        except ValueError:
            return False
        if isinstance(address, IPv6Address) and address.ipv4_mapped:
            address = address.ipv4_mapped
        return address in self._network
