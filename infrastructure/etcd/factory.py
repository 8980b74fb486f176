"""Create an etcd client. Requires the `etcd` extra."""

from typing import TYPE_CHECKING

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.etcd.connection_settings import EtcdConfig
from orderwright.infrastructure.tls_warning import warn_if_remote

if TYPE_CHECKING:
    from orderwright.infrastructure.etcd.client import Etcd


def connect(access: EtcdConfig) -> "Etcd":
    """Create a client without connecting, warning about remote endpoints that do not use TLS.

    Raises `Misconfigured` if urllib3 is not installed.
    """
    try:
        from orderwright.infrastructure.etcd.client import Etcd
    except ModuleNotFoundError as error:
        raise Misconfigured(f"coordination_url needs {error.name}: pip install 'orderwright[etcd]'") from None
    if not access.tls:
        warn_if_remote("coordination_url", (endpoint.host for endpoint in access.endpoints), "use etcds:// and etcd_ca")
    return Etcd(access)
