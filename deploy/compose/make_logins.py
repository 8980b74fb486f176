"""Create least-privilege database logins for the Docker Compose services.

Runs as the owner after every `migrate up`, because new tables need new grants. Passwords are reset from the secret
files, so deleting a file rotates its password at the next `up`. Services reread the file before each connection.
"""

from pathlib import Path
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from orderwright.infrastructure.postgres import grants

SECRETS_DIR = Path("/secrets")
ROLES = ("writer", "projector")


def main() -> None:
    """Create the logins and grant their privileges."""
    owner_url = _read_url("owner")
    logins = {role_name: conninfo_to_dict(_read_url(role_name)) for role_name in ROLES}
    with psycopg.connect(owner_url, autocommit=True) as connection:
        for login in logins.values():
            _ensure_login(connection, str(login["user"]), str(login["password"]))
    grants.grant(owner_url, {role_name: str(login["user"]) for role_name, login in logins.items()})
    print("logins:", ", ".join(str(login["user"]) for login in logins.values()))


def _read_url(role_name: str) -> str:
    return (SECRETS_DIR / role_name / "database_url").read_text(encoding="ascii")


def _ensure_login(connection: psycopg.Connection[Any], name: str, password: str) -> None:
    """Create or update a login. The password is hashed client-side to keep it out of the server log."""
    role = sql.Identifier(name)
    if connection.execute("SELECT FROM pg_roles WHERE rolname = %s", [name]).rowcount == 0:
        connection.execute(sql.SQL("CREATE ROLE {}").format(role))
    password_hash = connection.pgconn.encrypt_password(password.encode(), name.encode(), b"scram-sha-256").decode()
    connection.execute(sql.SQL("ALTER ROLE {} LOGIN PASSWORD {}").format(role, sql.Literal(password_hash)))


if __name__ == "__main__":
    main()
