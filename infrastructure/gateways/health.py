"""Whether a service that speaks our protocol is there, takes us, and is in test mode."""

from collections.abc import Mapping
from contextlib import closing

from pydantic import ValidationError

from orderwright.domain.errors import Misconfigured, Transient
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.responses import Health


def health(url: str, *, headers: Mapping[str, str] | None = None, timeout_s: float = 3.0) -> Health:
    """What `GET /healthz` says. Raises `Misconfigured` if we are not taken, `Transient` if it is not answered well."""
    with closing(ConnectionPool(url, threads=1, deadline_s=timeout_s, headers=headers)) as channel:
        answer = channel.get("/healthz")
    if answer.status in {401, 403}:
        raise Misconfigured("it refuses our token (service_token)" if headers else "it wants a token (service_token)")
    if answer.status != 200:
        raise Transient(f"it answers with status {answer.status}")
    try:
        return Health.model_validate_json(answer.body)
    except ValidationError:
        return Health()  # it is there, and that is all it says


def trouble(url: str, *, headers: Mapping[str, str] | None = None, timeout_s: float = 3.0) -> str | None:
    """Why it cannot be used; None if it can."""
    try:
        health(url, headers=headers, timeout_s=timeout_s)
    except (Transient, Misconfigured) as error:
        return str(error)
    return None
