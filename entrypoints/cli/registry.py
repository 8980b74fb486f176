"""Import all command modules and assign each command to a section of `--help`."""

from orderwright.entrypoints.cli import (  # noqa: F401 - importing a module registers its commands
    api_tokens,
    audit,
    background_processes,
    breakers,
    broker,
    bundles,
    config_and_schemas,
    custom_steps,
    customer_privacy,
    dashboard_users,
    demo,
    dev,
    dlq_actions,
    dlq_inspection,
    doctor,
    event_subscriptions,
    events,
    external_service_conformance,
    health,
    incoming_stock,
    init,
    jobs,
    leases,
    migrate,
    needs_attention,
    order_actions,
    orders,
    outgoing_webhooks,
    overdue_parcels,
    parcel_claims,
    parcel_printing,
    parcels,
    payments,
    projections,
    reconcile,
    recover,
    report,
    returns,
    rules,
    run,
    settings_commands,
    shops,
    simulator,
    stock,
    stock_count,
    submit,
    web,
)
from orderwright.entrypoints.cli.app import Context, Group, app

__all__ = ["app"]

PANELS = {
    "Get started and go live": (
        "demo",
        "dev",
        "stock",
        "submit",
        "orders",
        "replay",
        "init",
        "run",
        "worker",
        "users",
        "tokens",
        "doctor",
        "services",
        "reconcile",
    ),
    "Daily work": (
        "attention",
        "parcels",
        "payments",
        "returns",
        "bundles",
        "steps",
        "customers",
        "shops",
        "report",
    ),
    "Processes": (
        "relay",
        "projector",
        "intake",
        "dlq-consumer",
        "webhook-sender",
        "shop-sync",
        "alerts",
        "web",
        "simulator",
    ),
    "Operate": (
        "migrate",
        "health",
        "recover",
        "jobs",
        "leases",
        "breakers",
        "broker",
        "projections",
        "rules",
        "events",
        "subscriptions",
        "webhooks",
        "dlq",
        "settings",
        "audit",
        "config",
        "schemas",
    ),
}
_PANEL_OF = {name: panel for panel, names in PANELS.items() for name in names}


class _Root(Group):
    def list_commands(self, ctx: Context) -> list[str]:
        """Follow the order of `PANELS`. By default, Typer lists all plain commands before the groups."""
        return sorted(super().list_commands(ctx), key=list(_PANEL_OF).index)


app.info.cls = _Root
for _command in app.registered_commands:
    _command.rich_help_panel = _PANEL_OF[str(_command.name)]
for _group in app.registered_groups:
    _group.rich_help_panel = _PANEL_OF[str(_group.name)]
