"""Import all command modules and assign each command to a section of `--help`."""

from importlib import import_module

from orderwright.entrypoints.cli import COMMAND_MODULES
from orderwright.entrypoints.cli.app import Context, Group, app
from orderwright.entrypoints.cli.root_help import PANELS

__all__ = ["app"]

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
