"""Build the TLS options for RabbitMQ connections (`amqps://`).

The client always verifies the server's certificate and hostname. Each new connection reads the certificate files again,
so a renewed certificate takes effect without a restart.
"""

import ssl
from urllib.parse import urlsplit

from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.type_aliases import Untyped


class TlsHandshakeError(ConnectionError):
    """The TLS handshake with the broker failed. No credentials or messages were sent."""


def tls_options(settings: BrokerSettings, url: str) -> dict[str, Untyped]:
    """Return py-amqp's SSL options. It verifies the hostname only if `server_hostname` is set."""
    return {
        "cert_reqs": ssl.CERT_REQUIRED,
        "server_hostname": urlsplit(url).hostname,
        "ca_certs": None if settings.ca is None else str(settings.ca),
        "certfile": None if settings.certificate is None else str(settings.certificate),
        "keyfile": None if settings.key is None else str(settings.key),
    }


def host_and_port(url: str) -> str:
    """Return the host and port of a URL, without credentials."""
    return urlsplit(url).netloc.rpartition("@")[2]


def explain_tls_error(error: ssl.SSLError, url: str) -> TlsHandshakeError:
    """Convert an SSL error into one that tells the operator what to check."""
    address = host_and_port(url)
    if isinstance(error, ssl.SSLCertVerificationError):
        return TlsHandshakeError(
            f"cannot verify the broker certificate of {address}: {error.verify_message}. Check the host and broker_ca"
        )
    return TlsHandshakeError(
        f"{address}: TLS handshake failed ({error.reason}): check the TLS port and whether broker_cert is required"
    )
