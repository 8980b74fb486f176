"""The roles of `orderwright run`, and the check with which `doctor` finds out whether they can start.

Each role validates its settings while it is built. The check therefore builds the same roles, and never starts them.
"""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort, NullHeartbeat
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime, live_database, processes
from orderwright.entrypoints.bootstrap.connection_budget import reserved_sessions
from orderwright.entrypoints.cli.exit_codes import is_privilege_error
from orderwright.entrypoints.cli.web import has_web_extra

if TYPE_CHECKING:
    from orderwright.entrypoints.cli.role_group import RoleGroup

_MISSING_OBJECT_STATES = ("3F000", "42P01", "42703", "42704", "42883")  # schema, table, column, type, function


def add_background_roles(roles: "RoleGroup | _DiscardedRoles", runtime: Runtime, *, omitted: Collection[str]) -> None:
    """Add the roles that serve no requests. The worker has its own pools, so that no other role can starve it.

    The webhook sender always runs, because endpoints are added without a restart. Without one, it only polls their
    table on a shared connection.
    """
    settings = runtime.settings
    runtime.gateway.refuse_harmful_simulation()
    if "worker" not in omitted:
        runtime.gateway.require_settings()
    runtime.maintenance.require_schema()
    runtime.reduce_connections()
    if "worker" not in omitted:
        roles.add("worker", lambda heartbeat: processes.step_worker(runtime.with_own_pools(), heartbeat=heartbeat))
    roles.add("relay", partial(processes.relay, runtime))
    roles.add("intake", partial(processes.intake_process, runtime))
    if settings.shops and "shop-sync" not in omitted:
        from orderwright.entrypoints.bootstrap import shops

        roles.add("shop-sync", partial(shops.process, runtime))

    roles.add("projector", partial(processes.projector, runtime), stops_last=True)
    roles.add("keeper", partial(processes.dead_letter_consumer, runtime), stops_last=True)
    roles.add("webhook-sender", runtime.outgoing_webhooks.sender, stops_last=True)
    if settings.alert_mail and "alerts" not in omitted:
        from orderwright.entrypoints.bootstrap.doctor import alert_worker

        roles.add("alerts", partial(alert_worker, runtime), stops_last=True)

    if settings.metrics_address:
        from orderwright.entrypoints.bootstrap.web import pipeline_collector

        runtime.monitoring.export(pipeline_collector(runtime))


def web_roles(runtime: Runtime) -> dict[str, list[str]]:
    """Return the applications that each web server serves, by role."""
    from orderwright.entrypoints.web.incoming_webhooks import signed_endpoints

    roles = {"web": ["dashboard", "api", "webhooks"] if signed_endpoints(runtime) else ["dashboard", "api"]}
    if runtime.settings.customer_url:
        roles["customer-page"] = ["customer"]
    return roles


def warn_about_development_defaults(settings: Settings) -> None:
    """Warn that `run` uses a development installation, which would put real orders at risk."""
    if not (settings.master_key or settings.previous_master_key):
        get_logger().warning(
            "master_key is not set, so personal data is encrypted with a publicly known key; generate a key with "
            "`orderwright customers master-key` and set ORDERWRIGHT_MASTER_KEY (docs/operations/personal-data.md)"
        )
    if settings.database_url is None:
        get_logger().warning(
            "DATABASE_URL is not set, so orders are stored in the embedded database in data_dir; if that disk is "
            "temporary, as on most hosting platforms, a restart deletes every order",
            data_dir=str(settings.data_dir.absolute()),
        )


def check_startup(settings: Settings) -> Iterator[Finding]:
    """Raise the error with which `run` would refuse to start.

    `doctor` is also used where `run` is not: without any service, with a read-only login, or without the `web` extra.
    These cases get a warning, which for the first one comes from the check of the required settings.

    The check also runs before a migration. A role that already needs the new schema is then checked only in part.
    """
    with Runtime(settings, is_dry_run=True) as runtime:
        omitted = ["worker"] if runtime.gateway.is_unconfigured() else []
        roles = _DiscardedRoles(is_migrated=not runtime.maintenance.migrations().check())
        try:
            runtime.monitoring.check_metrics_host()
            if not roles.is_migrated:
                runtime.maintenance.require_master_key()
                processes.load_shop_code(runtime)
            elif not omitted and live_database.is_live(runtime):
                live_database.refuse_invented(runtime.gateway.simulated_services())
            with roles.building():
                add_background_roles(roles, runtime, omitted=omitted)
            if has_web_extra():
                _build_web_applications(roles, runtime)
        except Exception as error:
            if not is_privilege_error(error):
                raise
            why = "this database login cannot start `orderwright run`, so some settings were not checked"
            yield Finding.warn("startup", why, fix="repeat this command with the login of `orderwright run`")
            return
    try:
        if settings.database_connections:
            reserved_sessions(settings, runs_all_roles=True)
    except Misconfigured as error:  # separate processes need fewer connections
        yield Finding.warn("startup", str(error), fix="if you use `orderwright run`, raise database_connections")
        return
    if not has_web_extra():
        why = "`orderwright run` and `orderwright web` need more packages"
        yield Finding.warn("startup", why, fix="if you use these commands, run `pip install 'orderwright[web]'`")
    elif roles.needs_migration:
        yield Finding.ok("startup", "your own code can be imported; some settings are checked only after the migration")
    elif not omitted:
        yield Finding.ok("startup", "`orderwright run` accepts these settings")


class _DiscardedRoles:
    """Builds each role like `RoleGroup`, but leaves the heartbeat files and the ports to the running process."""

    def __init__(self, *, is_migrated: bool) -> None:
        self.is_migrated = is_migrated
        self.needs_migration = False

    def add(self, _name: str, create: Callable[[HeartbeatPort], object], **_options: bool) -> None:
        with self.building():
            create(NullHeartbeat())

    @contextmanager
    def building(self) -> Iterator[None]:
        """Skip the rest of the block if it needs something that a pending migration creates."""
        try:
            yield
        except Exception as error:
            sqlstate = getattr(error.__cause__ or error, "sqlstate", None)
            if self.is_migrated or sqlstate not in _MISSING_OBJECT_STATES:
                raise
            self.needs_migration = True


def _build_web_applications(roles: _DiscardedRoles, runtime: Runtime) -> None:
    from orderwright.entrypoints.web.web_process import build_mounts

    for names in web_roles(runtime).values():
        with roles.building():
            for mount in build_mounts(runtime, names):
                if mount.startup_path:
                    mount.startup_path()
