"""Load the settings and decide what the Python client classes connect to.

`Client` gets a transport (the HTTP API or PostgreSQL), and the other classes get the dependency container (`Runtime`).
"""

import logging
from collections.abc import Callable
from typing import TYPE_CHECKING

from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from orderwright.application.pipeline.settings.startup_settings import Settings
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.client.http_transport import HttpTransport
    from orderwright.entrypoints.client.postgres_transport import PostgresTransport

log = logging.getLogger("orderwright")  # prints warnings to standard error unless the program configures logging


def transport_factory(
    url: str | None, token: str | None, actor: str
) -> Callable[[], "HttpTransport | PostgresTransport"]:
    """Return a function that creates the transport. With an API URL and a token, the settings are not read."""
    is_http = url is not None and url.lower().startswith(("https://", "http://"))
    if url and is_http and token is not None:
        return _http(url, token)
    settings = _load_settings({"database_url": None if is_http else url or None})
    if is_http or (not url and settings.api_url):
        configured = settings.api_token.get_secret_value() if settings.api_token else ""
        return _http(url or settings.api_url, token or configured)
    if token:
        raise Misconfigured(
            "a token applies only to the HTTP API, but no API URL is set; pass the API's https:// URL to "
            "Client.connect(), or omit the token"
        )
    return _postgres(settings, actor)


def open_runtime(*, database_url: str | None = None, broker_url: str | None = None) -> "Runtime":
    """Load the settings. Raises `Misconfigured` if they lead to an embedded database that does not exist."""
    from orderwright.entrypoints.bootstrap import Runtime

    settings = _load_settings({"database_url": database_url, "broker_url": broker_url})
    if broker_url in {None, "pgmq://"}:
        _require_database(settings, url_advice="pass a URL to connect(), set DATABASE_URL or ORDERWRIGHT_DATA_DIR")
    return Runtime(settings)


def _load_settings(flags: dict[str, str | None]) -> "Settings":
    from orderwright.application.pipeline.settings.loader import load

    settings, _ = load(flags)
    return settings


def _http(url: str, token: str) -> Callable[[], "HttpTransport"]:
    from orderwright.entrypoints.client.http_transport import HttpTransport

    return lambda: HttpTransport(url, token)


def _postgres(settings: "Settings", actor: str) -> Callable[[], "PostgresTransport"]:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.client.postgres_transport import PostgresTransport
    from orderwright.entrypoints.demo.data_directory import with_dev_customer_page

    # The program may change its working directory before it forks.
    settings = with_dev_customer_page(settings).model_copy(update={"data_dir": settings.data_dir.absolute()})
    _require_database(settings, url_advice="pass a URL to Client.connect(), set DATABASE_URL or ORDERWRIGHT_API_URL")
    return lambda: PostgresTransport(Runtime(settings), actor)


def _require_database(settings: "Settings", *, url_advice: str) -> None:
    """Refuse to create an embedded database, because no worker would see its orders."""
    if not settings.database_url and not (settings.data_dir / "postgres").exists():
        raise Misconfigured(
            f"there is no database in {settings.data_dir.absolute()}: {url_advice}, or run `orderwright dev` to "
            "create a local database"
        )
