"""Format tables, docstrings and Python types as Markdown."""

import ast
import inspect
import re
from collections.abc import Iterable, Sequence
from enum import Enum
from functools import cache
from itertools import pairwise
from types import ModuleType, NoneType, UnionType
from typing import Annotated, Literal, Union, get_args, get_origin

from orderwright.adapters import RequestRejected

_PUBLIC_NAMES: dict[type, str] = {NoneType: "None", RequestRejected: "RequestRejected"}


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a table without its empty columns. Return "" if there are no rows."""
    columns = [column for column in zip(header, ["---"] * len(header), *rows, strict=True) if any(column[2:])]
    return "\n".join(f"| {' | '.join(map(_cell, row))} |" for row in zip(*columns, strict=True))


def code_list(values: Iterable[object]) -> str:
    return ", ".join(f"`{value}`" for value in values)


def prose(text: str | None) -> str:
    """Convert a docstring or help text. Paragraphs that rely on indentation or alignment keep their layout."""
    paragraphs = inspect.cleandoc(text or "").replace("\b\n", "").split("\n\n")
    return "\n\n".join(f"```text\n{part}\n```" if "  " in part else part for part in paragraphs)


def type_name(annotation: object) -> str:
    """Format a type without module prefixes, identically on all supported Python versions."""
    if isinstance(annotation, list):  # the parameters of a Callable
        return f"[{', '.join(map(type_name, annotation))}]"
    if get_origin(annotation) is Annotated:
        kind, meta, *_ = get_args(annotation)
        values = (getattr(meta, "extra_json_schema", None) or {}).get("enum")  # of an `OpenEnum`
        annotation = Literal[*values] if values else kind
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin in (Union, UnionType):
        return " | ".join(map(type_name, arguments))
    if origin is Literal:
        return " | ".join(map(repr, arguments))
    if origin:
        return f"{type_name(origin)}[{', '.join(map(type_name, arguments))}]"
    if isinstance(annotation, type) and annotation in _PUBLIC_NAMES:
        return _PUBLIC_NAMES[annotation]
    return "..." if annotation is ... else getattr(annotation, "__name__", str(annotation))


def literal(value: object) -> str:
    if value is ...:
        return "..."
    return f"{type(value).__name__}.{value.name}" if isinstance(value, Enum) else repr(value)


def field_doc(cls: type, name: str) -> str:
    """Return the docstring that follows a field's declaration, or ""."""
    return _field_docs(inspect.getmodule(cls)).get((cls.__name__, name), "")


@cache
def _field_docs(module: ModuleType) -> dict[tuple[str, str], str]:
    docs = {}
    for node in ast.parse(inspect.getsource(module)).body:
        if isinstance(node, ast.ClassDef):
            for statements in pairwise(node.body):
                match statements:
                    case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                        docs[node.name, name] = text
    return docs


def _cell(text: str) -> str:
    return re.sub(r"\s+", " ", text).strip().replace("|", r"\|")
