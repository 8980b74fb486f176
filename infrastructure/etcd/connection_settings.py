"""Parse and validate etcd connection settings: `etcd[s]://host:port,host:port` and credentials."""

from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from orderwright.domain.errors import Misconfigured
from orderwright.domain.redaction import redact_repr

DEFAULT_PORT = 2379
INVALID_URL = "coordination_url: must be of the form etcd://host:port,host:port"


@dataclass(frozen=True, slots=True, kw_only=True)
class Endpoint:
    """The client address of one cluster member."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@redact_repr("password")
@dataclass(frozen=True, slots=True, kw_only=True)
class EtcdConfig:
    """Endpoints and credentials of a cluster. `prefix` is prepended to every key."""

    endpoints: tuple[Endpoint, ...]
    tls: bool = False
    prefix: str = "orderwright"
    ca: Path | None = None
    cert: Path | None = None
    key: Path | None = None
    user: str | None = None
    password: str | None = None


def parse_url(url: str) -> tuple[tuple[Endpoint, ...], bool]:
    """Return the endpoints and whether to use TLS. Raises `Misconfigured` without the URL, which may hold secrets."""
    scheme, separator, rest = url.partition("://")
    if not separator or scheme not in {"etcd", "etcds"}:
        raise Misconfigured("coordination_url: must begin with etcd:// or etcds://")
    endpoints = tuple(_endpoint(address) for address in rest.rstrip("/").split(","))
    if len(set(endpoints)) != len(endpoints):
        raise Misconfigured("coordination_url: lists the same etcd server twice; remove the duplicate")
    return endpoints, scheme == "etcds"


def _endpoint(address: str) -> Endpoint:
    if "@" in address:
        raise Misconfigured("coordination_url: must not contain credentials; use `etcd_user` and `etcd_password`")
    try:
        parts = urlsplit(f"//{address.strip()}")
        host, port = parts.hostname, parts.port or DEFAULT_PORT
    except ValueError:
        raise Misconfigured(INVALID_URL) from None
    if not host or parts.path or parts.query or parts.fragment or any(c.isspace() for c in host):
        raise Misconfigured(INVALID_URL)
    return Endpoint(host=host, port=port)


def build_config(  # noqa: PLR0913 - one for each setting
    url: str,
    *,
    prefix: str = "orderwright",
    ca: Path | None = None,
    cert: Path | None = None,
    key: Path | None = None,
    user: str | None = None,
    password: str | None = None,
) -> EtcdConfig:
    """Build the connection settings. Raises `Misconfigured` for an invalid combination."""
    endpoints, tls = parse_url(url)
    if not tls and (ca or cert or key):
        raise Misconfigured(
            "the settings etcd_ca, etcd_cert and etcd_key need a coordination_url that begins with etcds://"
        )
    if (cert is None) != (key is None):
        raise Misconfigured("the settings etcd_cert and etcd_key must be set together")
    if (user is None) != (password is None):
        raise Misconfigured("the settings etcd_user and etcd_password must be set together")
    return EtcdConfig(
        endpoints=endpoints, tls=tls, prefix=prefix, ca=ca, cert=cert, key=key, user=user, password=password
    )
