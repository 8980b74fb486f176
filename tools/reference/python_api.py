"""Generate the Python API reference from the exports of the public modules."""

import inspect
from collections.abc import Callable
from dataclasses import is_dataclass
from enum import Enum

from msgspec import Struct

import orderwright
from orderwright import adapters, commands, imports, models, outbox, testing
from orderwright.events import Envelope, MoneyMoved, UntypedEvent
from tools.reference.markdown import code_list, field_doc, literal, prose, table, type_name

LINE_LENGTH = 100


def blocks() -> list[str]:
    result = []
    described: dict[str, object] = {}
    for module in (orderwright, models, commands, outbox, imports, testing, adapters):
        names = module.__all__
        result += [f"## {module.__name__}", ", ".join(f"[{name}](#{name.lower()})" for name in names)]
        for name in names:
            value = getattr(module, name)
            if described.get(name) is not value:  # two modules can export one class
                result += [f"### {name}", *_describe(value, name)]
                described[name] = value
    events = "Exports the classes below, the base class `Event`, and every class in the [event reference](events.md)."
    result += ["## orderwright.events", events]
    for kind in (Envelope, MoneyMoved, UntypedEvent):
        result += [f"### {kind.__name__}", *_describe(kind)]
    return result


def _describe(cls: object, exported_as: str = "") -> list[str]:  # noqa: PLR0911 - one case per kind of object
    if isinstance(cls, str):
        return [f'The constant `"{cls}"`.']
    if inspect.isfunction(cls):
        return [_signature(cls), prose(cls.__doc__)]
    if not isinstance(cls, type):
        return [f"Type alias for `{type_name(cls)}`."]
    result = [prose(cls.__doc__)]
    if issubclass(cls, Enum):
        return [*result, f"Members: {code_list(member.name for member in cls)}."]
    if issubclass(cls, Exception):
        return [*result, f"Inherits from {code_list(base.__name__ for base in cls.__bases__)}."]
    if is_dataclass(cls) or issubclass(cls, Struct):
        rows = [(f"`{name}`", doc) for name in inspect.signature(cls).parameters if (doc := field_doc(cls, name))]
        result += [_signature(cls, exported_as), table(("Field", "Description"), rows)]
    if issubclass(cls, commands.Command | orderwright.Projection):
        return result  # only Orderwright calls their methods
    return result + _members(cls)


def _members(cls: type) -> list[str]:
    result = []
    for name in vars(cls):
        if name.startswith("_") or name == "from_runtime":  # takes an internal type
            continue
        member = getattr(cls, name)
        if cls is orderwright.AsyncClient and name != "connect":  # `Client` describes the others
            continue
        if inspect.isroutine(member):
            result += [f"#### {cls.__name__}.{name}", _signature(member), prose(member.__doc__)]
        elif isinstance(member, property):
            result += [f"#### {cls.__name__}.{name}", "Property.", prose(member.__doc__)]
    return result


def _signature(function: Callable[..., object], exported_as: str = "") -> str:
    is_adapter_type = function.__module__ == adapters.RequestRejected.__module__  # its references need public names
    signature = inspect.signature(function, eval_str=is_adapter_type)
    parts = []
    for name, parameter in signature.parameters.items():
        if parameter.kind is parameter.KEYWORD_ONLY and not any(part.startswith("*") for part in parts):
            parts.append("*")
        if name != "self":
            stars = {parameter.VAR_POSITIONAL: "*", parameter.VAR_KEYWORD: "**"}.get(parameter.kind, "")
            default = "" if parameter.default is parameter.empty else f" = {literal(parameter.default)}"
            parts.append(f"{stars}{name}: {type_name(parameter.annotation)}{default}")
    arguments = ", ".join(parts)
    if len(arguments) > LINE_LENGTH:
        arguments = "".join(f"\n    {part}," for part in parts) + "\n"
    returns = "" if isinstance(function, type) else f" -> {type_name(signature.return_annotation)}"
    return f"```text\n{exported_as or function.__name__}({arguments}){returns}\n```"
