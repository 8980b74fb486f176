"""Call the health endpoint of an external HTTP service.

The check verifies that the service is reachable and accepts Orderwright's credentials. It also reports whether the
service is in test mode.
"""

from collections.abc import Mapping
from contextlib import closing

from pydantic import ValidationError

from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.responses import Health


def health(url: str, *, headers: Mapping[str, str] | None = None, timeout_s: float = 3.0) -> Health:
    """Call `GET /healthz`. Raise `Misconfigured` if authentication fails, or `Transient` on other failures."""
    with closing(ConnectionPool(url, threads=1, deadline_s=timeout_s, headers=headers)) as pool:
        response = pool.get("/healthz")
    if response.status in {401, 403}:
        raise Misconfigured(
            "the service rejected the token: check `service_token`"
            if headers
            else "the service requires a token: set `service_token`"
        )
    if response.status != 200:
        raise Transient(f"the health check returned status {response.status}")
    try:
        return Health.model_validate_json(response.body)
    except ValidationError:
        return Health()  # reachable, but the mode is unknown


def health_error(url: str, *, headers: Mapping[str, str] | None = None, timeout_s: float = 3.0) -> str | None:
    """Return the reason why the service is unusable, or None if it is healthy."""
    try:
        health(url, headers=headers, timeout_s=timeout_s)
    except (Transient, Misconfigured) as error:
        return str(error)
    return None
