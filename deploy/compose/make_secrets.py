"""Generate missing secrets for Docker Compose, on volumes mounted only by the services that need them.

Runs before all other services, which keeps passwords out of the repository, environment and command lines.
Keep the secret volumes as long as the data volumes.
"""

import secrets
from pathlib import Path

SECRETS_DIR = Path("/secrets")
# Database login for each volume.
LOGINS = {"owner": "orderwright", "writer": "ow_writer", "projector": "ow_projector"}
# Volumes that also receive the broker URL and the master key.
WRITER_VOLUMES = {"owner", "writer"}


def main() -> None:
    """Write the secret files that do not exist yet."""
    owner_password = _write_if_missing(SECRETS_DIR / "postgres" / "password", _random_secret())
    broker_password = _write_if_missing(SECRETS_DIR / "owner" / "broker_password", _random_secret())
    rabbitmq_config = f"default_user = orderwright\ndefault_pass = {broker_password}\nlog.console = true\n"
    _write_if_missing(SECRETS_DIR / "rabbitmq" / "20-orderwright.conf", rabbitmq_config)
    master_key = _write_if_missing(SECRETS_DIR / "owner" / "master_key", _random_secret())
    for volume, login in LOGINS.items():
        password = owner_password if volume == "owner" else _random_secret()
        _write_if_missing(
            SECRETS_DIR / volume / "database_url", f"postgresql://{login}:{password}@postgres:5432/orderwright"
        )
        if volume in WRITER_VOLUMES:
            _write_if_missing(
                SECRETS_DIR / volume / "broker_url", f"amqp://orderwright:{broker_password}@rabbitmq:5672//"
            )
            _write_if_missing(SECRETS_DIR / volume / "master_key", master_key)


def _random_secret() -> str:
    return secrets.token_hex(24)


def _write_if_missing(path: Path, text: str) -> str:
    """Create the file if missing and return its content. It is world-readable because containers use different UIDs."""
    if not path.exists():
        temporary = path.with_suffix(".part")
        temporary.write_text(text, encoding="ascii")
        temporary.chmod(0o444)
        temporary.replace(path)
        print(f"created {path}")
    return path.read_text(encoding="ascii")


if __name__ == "__main__":
    main()
