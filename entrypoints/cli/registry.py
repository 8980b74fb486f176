"""Import all command modules and assign each command to a section of `--help`."""

from importlib import import_module

from orderwright.entrypoints.cli import COMMAND_MODULES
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


for _modules in COMMAND_MODULES.values():
    for _module in _modules:
        import_module(f"orderwright.entrypoints.cli.{_module}")

app.info.cls = _Root
for _command in app.registered_commands:
    _command.rich_help_panel = _PANEL_OF[str(_command.name)]
for _group in app.registered_groups:
    _group.rich_help_panel = _PANEL_OF[str(_group.name)]
