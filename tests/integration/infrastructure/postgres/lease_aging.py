"""Make the stored leases older, so that tests need not wait."""

from datetime import timedelta

import psycopg

AGE = (
    "UPDATE leases SET expires_at = expires_at - %(time)s, since = since - %(time)s",
    "UPDATE holders SET expires_at = expires_at - %(time)s",
)


def age(dsn: str, time: timedelta) -> None:
    with psycopg.connect(dsn) as connection:
        for statement in AGE:
            connection.execute(statement, {"time": time})
