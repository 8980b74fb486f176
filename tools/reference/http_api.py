"""Generate the list of HTTP API operations."""

import inspect

from orderwright.application.back_office.api.operation import RAW_BODY, Operation
from orderwright.application.back_office.api.routes import OPERATIONS, RESOURCES
from tools.reference.markdown import table


def blocks() -> list[str]:
    sections = []
    for resource in dict.fromkeys(RESOURCES.values()):
        rows = [_row(operation) for name, operation in OPERATIONS.items() if RESOURCES[name] == resource]
        sections += [f"### {resource}", table(("Request", "Operation", "Scope", "Arguments", "Description"), rows)]
    return sections


def _row(operation: Operation) -> tuple[str, ...]:
    arguments = [
        f"**`{name}`**" if argument.default is argument.empty else f"`{name}`"
        for name, argument in operation.arguments.items()
        if name not in operation.path_names
    ]
    return (
        f"`{operation.method} {operation.path}`",
        f"`{operation.name}`",
        f"`{operation.scope}`",
        "an [order](order-schema.md)" if RAW_BODY in operation.arguments else ", ".join(arguments),
        (inspect.getdoc(operation.function) or "").partition("\n\n")[0],
    )
