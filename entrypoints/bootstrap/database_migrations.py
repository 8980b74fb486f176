"""Build the objects that apply database schema migrations and grant PostgreSQL privileges."""

from functools import partial

from orderwright.infrastructure.postgres import grants, migrate, schema_check


class Migrations:
    """The migration runner on one database."""

    def __init__(self, dsn: str) -> None:
        self.up = partial(migrate.up, dsn)
        self.status = partial(migrate.status, dsn)
        self.check = partial(migrate.check, dsn)
        self.defects = partial(schema_check.defects, dsn)
        self.verify = partial(schema_check.verify, dsn)
        self.wait = partial(migrate.wait, dsn)
        self.grant = partial(grants.grant, dsn)
        self.revoke = partial(grants.revoke, dsn)
        self.grants_script = partial(grants.script, dsn)
