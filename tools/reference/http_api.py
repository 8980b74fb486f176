"""Generate the list of HTTP API operations."""

import inspect

from orderwright.application.api.operation import RAW_BODY, Operation
from orderwright.application.api.routes import OPERATIONS
from tools.reference.markdown import table


def blocks() -> list[str]:
    return [table(("Request", "Operation", "Scope", "Arguments", "Description"), map(_row, OPERATIONS.values()))]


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
