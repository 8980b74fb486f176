"""Generate the CLI reference from the Typer command tree."""

from collections import Counter
from collections.abc import Iterator
from enum import EnumType
from typing import Any, Literal, get_args, get_origin, get_type_hints

from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption
from typer.main import get_command

from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.cli.root_help import PANELS
from tools.reference.markdown import code_list, prose, table

Command = TyperCommand | TyperGroup
Parameter = TyperArgument | TyperOption

HEADER = ("Parameter", "Default", "Description")
COMMON_OPTION_USES = 20  # an option shared by this many commands is described once


def blocks() -> list[str]:
    root: Any = get_command(app)
    commands = [entry for names in PANELS.values() for name in names for entry in _walk(name, root.commands[name])]
    uses = Counter(row for _, command in commands for row in _rows(command))
    common = [row for row, count in uses.items() if count >= COMMON_OPTION_USES]
    index = [(panel, ", ".join(f"[{name}](#orderwright-{name})" for name in names)) for panel, names in PANELS.items()]
    result = ["## Commands", table(("Group", "Commands"), index), "## Common options", table(HEADER, common)]
    for path, command in commands:
        rows = _rows(command)
        shared = ", ".join(row[0] for row in rows if row in common).replace(" VALUE", "")
        result += [
            f"{'###' if ' ' in path else '##'} orderwright {path}",
            prose(command.help),
            table(HEADER, [row for row in rows if row not in common]),
            shared and f"[Common options](#common-options): {shared}.",
            prose(command.epilog),
        ]
    return result


def _walk(path: str, command: Command) -> Iterator[tuple[str, Command]]:
    if not command.hidden:
        yield path, command
        for name, child in sorted(getattr(command, "commands", {}).items()):
            yield from _walk(f"{path} {name}", child)


def _rows(command: Command) -> list[tuple[str, str, str]]:
    types = get_type_hints(command.callback) if command.callback else {}
    return [
        (_usage(param), _default(param), _description(param, types.get(param.name)))
        for param in command.params
        if not param.hidden
    ]


def _usage(param: Parameter) -> str:
    if isinstance(param, TyperArgument):
        name = param.metavar or param.name.upper()
        return f"`{name}{'...' if param.nargs == -1 and '...' not in name else ''}`"
    names = " / ".join([", ".join(param.opts), *param.secondary_opts])
    return f"`{names}`" if param.is_flag or param.count else f"`{names} {param.metavar or 'VALUE'}`"


def _default(param: Parameter) -> str:
    if param.required:
        return "required"
    if param.default is False or param.default in (None, "", (), []) or not param.show_default:
        return ""
    return f"`{param.default}`"


def _description(param: Parameter, annotation: object) -> str:
    text, choices = param.help or "", _choices(annotation)
    if ", ".join(map(str, choices)) in text or all(f"`{choice}`" in text for choice in choices):
        return text  # there are no choices, or the help already lists them
    return f"{text}. Values: {code_list(choices)}"


def _choices(annotation: object) -> list[object]:
    if isinstance(annotation, EnumType):
        return [member.value for member in annotation]
    if get_origin(annotation) is Literal:
        return list(get_args(annotation))
    return [choice for argument in get_args(annotation) for choice in _choices(argument)]
