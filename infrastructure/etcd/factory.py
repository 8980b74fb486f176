"""Create an etcd client from the connection settings."""

from typing import TYPE_CHECKING

from orderwright.infrastructure.etcd.connection_settings import EtcdConfig
from orderwright.infrastructure.tls_warning import warn_if_remote

if TYPE_CHECKING:
    from orderwright.infrastructure.etcd.client import Etcd


def connect(config: EtcdConfig) -> "Etcd":
    """Create a client without connecting, warning about remote endpoints that do not use TLS."""
    from orderwright.infrastructure.etcd.client import Etcd  # imported on demand, because urllib3 is slow to load

    if not config.tls:
        warn_if_remote("coordination_url", (endpoint.host for endpoint in config.endpoints), "use etcds:// and etcd_ca")
    return Etcd(config)
