"""Database schema migrations: numbered, forward-only SQL files applied by `infrastructure.postgres.migrate`."""

# When imported as top-level `migrations`, expose only the compatibility aliases for the first release.
if __name__ == "migrations":
    __path__ = [f"{__path__[0]}/../src/orderwright/former_names/migrations"]
