"""Decide whether a process belongs to a development installation, which may use the public master key."""

import hashlib

from orderwright.application.pipeline.settings.startup_settings import Settings

DEV_DATABASE_FILE = "dev-database"


def is_development(settings: Settings) -> bool:
    """Return whether the database is the embedded one, or the one that `dev` uses in this data directory."""
    return settings.database_url is None or shares_dev_database(settings)


def record_dev_database(settings: Settings) -> None:
    """Record which database `dev` uses, so that a worker for another one never gets the simulated services."""
    path = settings.data_dir / DEV_DATABASE_FILE
    path.touch(mode=0o600)
    path.write_bytes(_database_digest(settings))


def shares_dev_database(settings: Settings) -> bool:
    """Return whether the last `dev` in the data directory used the database of these settings."""
    try:
        return (settings.data_dir / DEV_DATABASE_FILE).read_bytes() == _database_digest(settings)
    except OSError:
        return False


def _database_digest(settings: Settings) -> bytes:
    url = settings.database_url.get_secret_value() if settings.database_url else ""
    return hashlib.sha256(url.encode(errors="surrogateescape")).digest()
