"""Admin dashboard for orders, the warehouse, dead letters, the pipeline and stock, as a WSGI application.

Each feature's module declares its views and `ROUTES`, and `routes` joins them. `app` authenticates and dispatches
requests. Forms run the same commands as the CLI. All state is in the database, so any number of processes can serve the
dashboard.
"""

from typing import TYPE_CHECKING

from orderwright.domain.errors import Misconfigured

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.web.dashboard.app import Dashboard


def application(runtime: "Runtime", startup_key: str = "") -> "Dashboard":
    """Create the dashboard's WSGI application. Raise `Misconfigured` if the `web` extra is not installed."""
    try:
        from orderwright.entrypoints.web.dashboard.app import Dashboard
    except ModuleNotFoundError as missing:
        raise Misconfigured(f"the dashboard requires {missing.name}: pip install 'orderwright[web]'") from None
    return Dashboard(runtime, startup_key)
