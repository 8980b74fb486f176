"""Describe the public surface of the importable Orderwright, and compare it with that of a release.

A surface maps the name of each interface to a list of strings:

- If the name ends in `()`, the list holds the parameters that a caller passes, written as in a Python signature: `/` and
  `*` separate the kinds, `name=` has a default, and `--key|-k` has two spellings.
- Any other list holds members, such as fields, choices or columns, and their order does not matter.
- A class also has a member `field:name` for each name in a field's type, so that a union may only grow.

`record_surface.py` runs this file as a script in the release's source tree, so it must not import from `tests`.
"""

import dis
import inspect
import json
import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, is_dataclass
from datetime import UTC, datetime
from enum import Enum, StrEnum
from importlib import import_module
from pathlib import Path
from typing import Any, Literal, get_args, get_origin, get_type_hints

import msgspec
from babel import Locale
from pydantic import BaseModel

import orderwright
from orderwright.application.api import error_responses
from orderwright.application.bundles import csv_file as bundle_csv
from orderwright.application.files.csv_cells import QUANTITY_HEADERS
from orderwright.application.files.csv_reader import Column
from orderwright.application.imports.mapping import TableMapping
from orderwright.application.intake import reply_codec
from orderwright.application.orders import cancellation_csv
from orderwright.application.outgoing_webhooks import message_builder
from orderwright.application.ports.messaging import INTAKE_QUEUE, REPLY_QUEUE_PREFIX
from orderwright.application.settings import loader, runtime_settings, startup_settings
from orderwright.application.shipping import shipment_csv
from orderwright.application.stock import stock_csv
from orderwright.commands import Command
from orderwright.entrypoints.bootstrap import service_protocol
from orderwright.entrypoints.cli import exit_codes
from orderwright.entrypoints.testing import fixtures
from orderwright.entrypoints.web.api.openapi import openapi_document
from orderwright.events import Event
from orderwright.infrastructure.gateways.mail import template_context, template_validation
from orderwright.infrastructure.messaging import signing
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.outbox import writer as outbox_writer
from orderwright.infrastructure.postgres.projections import READ_MODELS
from orderwright.infrastructure.simulator.settings import Behavior
from tools.reference import cli, webhook_events

Surface = dict[str, list[str]]
Entries = Iterator[tuple[str, list[str]]]

ROOT = Path(cli.__file__).parents[2]
INTERNAL_METHODS = {"from_runtime"}  # takes an internal type
PROTOCOL_METHODS = ("__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__len__", "__call__")


def describe() -> Surface:
    """Return the surface of the Orderwright on the import path."""
    surface = dict(_command("orderwright", cli.get_command(cli.app)))
    for entries in (_python, _settings, _http, _services, _webhooks, _messages, _files, _templates, _metrics, _tables):
        surface.update(entries())
    surface["cli exit codes"] = [f"{name}={code}" for name, code in vars(exit_codes).items() if isinstance(code, int)]
    surface["cli --behaviour"] = list(_model_fields(Behavior))
    return dict(sorted(surface.items()))


def incompatibilities(released: Surface, current: Surface) -> list[str]:
    """List the changes that break a user of the release. Additions are compatible, unless a caller must supply them."""
    found = []
    for name, before in released.items():
        if name not in current:
            found.append(f"{name} was removed")
        elif name.endswith("()"):
            found += [f"{name}: {problem}" for problem in _broken_calls(_parse(before), _parse(current[name]))]
        else:
            found += [f"{name}: {member} was removed" for member in before if member not in current[name]]
    return found


@dataclass(frozen=True)
class _Parameter:
    name: str
    position: int | None
    by_name: bool
    required: bool


def _parse(signature: list[str]) -> list[_Parameter]:
    parameters, positional, by_name = [], True, "/" not in signature
    for item in signature:
        by_name, positional = by_name or item == "/", positional and not item.startswith("*")
        if item not in {"/", "*"}:
            required = not item.endswith("=") and not item.startswith("*")
            parameters.append(_Parameter(item.rstrip("="), len(parameters) if positional else None, by_name, required))
    return parameters


def _broken_calls(before: list[_Parameter], after: list[_Parameter]) -> Iterator[str]:
    added = list(after)
    for old in before:
        new = next((new for new in added if set(old.name.split("|")) <= set(new.name.split("|"))), None)
        if new is None:
            yield f"{old.name} was removed"
            continue
        added.remove(new)
        if old.position not in {None, new.position}:
            yield f"{old.name} changed its position"
        if old.by_name and not new.by_name:
            yield f"{old.name} can no longer be passed by name"
        if new.required and not old.required:
            yield f"{old.name} became required"
    yield from (f"{new.name} is new and required" for new in added if new.required)


def _python() -> Entries:
    yield "python fixtures", [name for name in vars(fixtures) if name.startswith("orderwright_")]
    [names_file] = ROOT.glob("tests/**/public_names.txt")  # its folder differs between releases
    listed = names_file.read_text(encoding="utf-8")
    for module in map(import_module, sorted(set(re.findall(r"(?m)^orderwright[\w.]*", listed)))):
        lines = re.findall(rf"(?m)^{re.escape(module.__name__)}: (.+)", listed)
        names = sorted({*getattr(module, "__all__", ()), *" ".join(lines).split()} - {"__main__"})
        yield f"python {module.__name__}", names
        for name in names:
            yield from _object(f"python {module.__name__}.{name}", getattr(module, name))


def _object(name: str, value: Any) -> Entries:
    if inspect.isfunction(value):
        yield f"{name}()", _signature(value)
    elif inspect.isclass(value) and issubclass(value, Enum):
        yield name, [f"{key}={member.value}" for key, member in value.__members__.items()]
    elif inspect.isclass(value):
        yield from _class(name, value)


def _class(name: str, cls: type) -> Entries:
    own = [base for base in cls.__mro__ if base.__module__.startswith("orderwright")]
    fields = {key: hint for base in reversed(own) for key, hint in inspect.get_annotations(base).items()}
    attributes = {*fields, *(key for base in own for key in (*vars(base), *_assigned_attributes(base)))}
    members = sorted(key for key in attributes - INTERNAL_METHODS if key[0] != "_" or key in PROTOCOL_METHODS)
    if issubclass(cls, Command | Event):
        members = []  # the constructor lists their fields, and only Orderwright uses their other members
    methods = [key for key in members if inspect.isroutine(getattr(cls, key, None))]
    bases = [f"except {base.__name__}" for base in cls.__mro__[1:-3]] if issubclass(cls, Exception) else []
    types = [] if issubclass(cls, dict) else list(_field_types(fields))  # only type checkers read a `TypedDict`
    if members or types or bases:
        yield name, [*members, *types, *bases]
    if is_dataclass(cls) or issubclass(cls, msgspec.Struct) or inspect.isfunction(cls.__init__):
        yield f"{name}()", _signature(cls)
    for method in methods:
        if method not in PROTOCOL_METHODS:
            yield f"{name}.{method}()", _signature(getattr(cls, method))


def _assigned_attributes(cls: type) -> list[str]:
    """Return the attributes that the class's own `__init__` sets."""
    constructor = vars(cls).get("__init__")
    if not inspect.isfunction(constructor):
        return []
    return [item.argval for item in dis.get_instructions(constructor) if item.opname == "STORE_ATTR"]


def _field_types(fields: dict[str, Any]) -> Iterator[str]:
    for field, hint in fields.items():
        text = str(inspect.formatannotation(hint))
        if not field.startswith("_") and "ClassVar" not in text:
            names = {name.rpartition(".")[2] for name in re.findall(r"\w[\w.]*", text)}
            yield from (f"{field}:{name}" for name in sorted(names - {"Union", "Optional", "NoneType", "None"}))


def _signature(function: Any) -> list[str]:
    signature = inspect.signature(function)
    parameters = [
        item.replace(annotation=item.empty, default=item.empty if item.default is item.empty else ...)
        for item in signature.parameters.values()
        if item.name != "self"
    ]
    text = str(inspect.Signature(parameters)).strip("()").replace("Ellipsis", "")
    return text.split(", ") if text else []


def _command(path: str, command: Any) -> Entries:
    """Describe a command and its subcommands. Hidden ones count, because they keep former names working."""
    types = get_type_hints(command.callback) if command.callback else {}
    arguments, options, values = [], [], []
    for parameter in command.params:
        is_option = parameter.param_type_name == "option"
        name = "|".join([*parameter.opts, *parameter.secondary_opts])
        (options if is_option else arguments).append(name + "=" * (not parameter.required))
        for spelling in (name for name in parameter.opts if not re.fullmatch("-.", name)):
            values += [f"{spelling}={choice}" for choice in cli._choices(types.get(parameter.name))]
            values += [f"{spelling} as a flag"] * (is_option and parameter.is_flag)
            values += [f"{spelling} repeated"] * (parameter.multiple or parameter.nargs == -1)
    yield f"cli {path}()", [*arguments, "/", "*", *options]
    if values:
        yield f"cli {path}", values
    for name, child in getattr(command, "commands", {}).items():
        yield from _command(f"{path} {name}", child)


def _settings() -> Entries:
    fields = startup_settings.Settings.model_fields
    secret_files = loader._secret_files()
    names = [name + "=" * (not field.is_required()) for name, field in fields.items()]
    yield "settings()", ["*", *sorted([*names, *(f"{name}=" for name in (*secret_files, *startup_settings.ALIASES))])]
    yield "settings live", sorted([*runtime_settings.OVERRIDABLE, *runtime_settings._LiveOnlySettings.model_fields])
    for name, field in fields.items():
        if choices := cli._choices(field.annotation):
            yield f"settings {name}", [str(choice) for choice in choices]
        if nested := [path for path in _model_fields(field.annotation) if not path.startswith("=")]:
            yield f"settings {name} fields", nested
    defaults = {name: field.default for name, field in fields.items() if isinstance(field.default, int | float | str)}
    yield "settings defaults", [f"{name}={value}" for name, value in defaults.items()]


def _model_fields(annotation: Any, path: str = "") -> Iterator[str]:
    """Flatten the Pydantic models in a type into `field`, `field.nested` and `field=choice`."""
    if get_origin(annotation) is Literal:
        yield from (f"{path}={choice}" for choice in get_args(annotation))
    elif inspect.isclass(annotation) and issubclass(annotation, Enum):
        yield from (f"{path}={member.value}" for member in annotation)
    elif inspect.isclass(annotation) and issubclass(annotation, BaseModel):
        for name, field in annotation.model_fields.items():
            nested = f"{path}.{field.alias or name}".lstrip(".")
            yield nested
            yield from _model_fields(field.annotation, nested)
    else:
        for argument in get_args(annotation):
            yield from _model_fields(argument, path)


def _http() -> Entries:
    document = openapi_document()
    schemas, requests = document["components"]["schemas"], []
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            name = f"http {method.upper()} {path}"
            parameters = {f"{item['in']}:{item['name']}": item for item in operation.get("parameters", ())}
            if "requestBody" in operation:
                parameters["body"] = operation["requestBody"]
            yield f"{name}()", ["*", *(key + "=" * (not item.get("required")) for key, item in parameters.items())]
            responses = {status: item for status, item in operation["responses"].items() if status < "400"}
            types = [text for key, item in (parameters | responses).items() for text in _content(key, item)]
            scopes = [f"scope={scope}" for item in operation.get("security", ()) for scope in item["token"]]
            yield name, [operation["operationId"], *scopes, *types]
            requests.append(parameters)
    for name, schema in schemas.items():
        yield f"http {name}", list(_types("", schema))
    yield from _inputs("http", requests, schemas)
    problems = error_responses._TYPES.items()
    yield "http problems", [f"{error_responses.TYPE_PREFIX}{name}={status}" for name, (_, status) in problems]


def _services() -> Entries:
    """Describe the protocol of custom HTTP services. Their responses are the input that must stay valid."""
    document = service_protocol("")
    schemas = document["components"]["schemas"]
    responses = []
    for path, operations in (document["paths"] | document.get("webhooks", {})).items():
        for method, operation in operations.items():
            parts = {f"{item['in']}:{item['name']}": item for item in operation.get("parameters", ())}
            parts["body"] = operation.get("requestBody", {})
            parts |= operation["responses"]
            yield f"service {method.upper()} {path}", [text for item in parts.items() for text in _content(*item)]
            responses.append(operation["responses"])
    for name, schema in schemas.items():
        yield f"service {name}", list(_types("", schema))
    yield from _inputs("service", responses, schemas)


def _inputs(kind: str, messages: object, schemas: dict[str, Any]) -> Entries:
    """Describe the schemas of these messages as signatures, so that a new required field is incompatible."""
    for name in _referenced(messages, schemas):
        required = schemas[name].get("required", ())
        if fields := schemas[name].get("properties"):
            yield f"{kind} {name}()", ["*", *(field + "=" * (field not in required) for field in fields)]


def _content(name: str, item: dict[str, Any]) -> Iterator[str]:
    yield from _types(name, item.get("schema", {}))
    for media_type, content in item.get("content", {}).items():
        yield from _types(f"{name}({media_type})", content.get("schema", {"type": "any"}))


def _types(path: str, schema: dict[str, Any]) -> Iterator[str]:
    """Flatten a JSON Schema into `field:type` and `field=value`."""
    if kind := schema.get("$ref") or schema.get("type"):
        yield from (f"{path}:{name.rpartition('/')[2]}" for name in ([kind] if isinstance(kind, str) else kind))
    yield from (f"{path}={value}" for value in schema.get("enum", ()))
    for option in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("allOf", ())):
        yield from _types(path, option)
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            yield from _types(f"{path}[]", schema[key])
    for name, field in schema.get("properties", {}).items():
        yield from _types(f"{path}.{name}".lstrip("."), field)


def _referenced(value: object, schemas: dict[str, Any]) -> set[str]:
    found: set[str] = set()
    while new := set(re.findall(r"#/components/schemas/(\w+)", json.dumps(value))) - found:
        found |= new
        value = [schemas[name] for name in new]
    return found


def _webhooks() -> Entries:
    body = json.loads(message_builder._body("order.closed", datetime.now(UTC), 1, {}))
    yield "webhook envelope", [*body, f"version={body['version']}"]
    for kind in webhook_events.EVENT_TYPES:
        yield f"webhook {kind.name}", list(_fields(webhook_events.payload_type(kind)))


def _fields(annotation: Any, prefix: str = "") -> Iterator[str]:
    if inspect.isclass(annotation) and issubclass(annotation, msgspec.Struct):
        for field in msgspec.structs.fields(annotation):
            yield prefix + field.encode_name
            yield from _fields(field.type, f"{prefix}{field.encode_name}.")
    for argument in get_args(annotation):
        yield from _fields(argument, prefix)


def _messages() -> Entries:
    broker = BrokerSettings(url="memory://")
    yield "message queues", [INTAKE_QUEUE, REPLY_QUEUE_PREFIX, broker.dead_queue]
    yield "message headers", [signing.KEY, signing.SIGNATURE]
    yield "message reply", list(_model_fields(reply_codec._Reply))


def _files() -> Entries:
    """Describe order mappings, and the headers that each column of a CSV file accepts."""
    yield "file mapping", list(_model_fields(TableMapping))
    readers = {"stock": [stock_csv, cancellation_csv], "bundles": [bundle_csv], "shipments": [shipment_csv]}
    for kind, modules in readers.items():
        headers = set()
        for value in (value for module in modules for value in vars(module).values()):
            for column in value if isinstance(value, tuple) else [value]:
                if isinstance(column, Column):
                    headers.update(f"{column.name}={header}" for header in (column.name, *column.synonyms))
        yield f"file {kind}", sorted(headers)
    yield "file stock quantity", list(QUANTITY_HEADERS)
    for quantity in ("received", "adjusted", "expected", "counted"):
        yield f"file stock {quantity}", list(getattr(stock_csv, f"_{quantity.upper()}"))


def _templates() -> Entries:
    """Describe the files that a shop can override, and the variables and texts that its versions use."""
    for name, samples in template_context.EMAIL_SAMPLES.items():
        variables = template_context.build_context(samples[0], Locale("en"), template_validation.TrackingLinks())
        yield f"template {name}", sorted({*variables, *template_validation.COMMON_VARIABLES})
    emails = Path(template_context.__file__).with_name("templates")
    page = ROOT / "entrypoints/web/customer/templates"
    folders = {"emails": emails, "branded emails": emails.with_name("branded"), "customer page": page}
    files = {name: [p.relative_to(folder).as_posix() for p in folder.rglob("*.*")] for name, folder in folders.items()}
    if (page / "en.toml").exists():  # a release up to 0.4.0, in which shops could not override the branded emails
        del files["branded emails"]
        texts = list(tomllib.loads((page / "en.toml").read_text(encoding="utf-8")))
    else:
        files["customer page"] += ["de.toml", "en.toml"]  # the page still reads a shop's versions
        texts = list(import_module("orderwright.application.translations.catalogs").builtin_texts()["en"])
    for name, paths in files.items():
        yield f"template files of {name}", sorted(paths)
    yield "template texts of customer page", texts


def _metrics() -> Entries:
    """Read the manual, because `tests/system/e2e/test_prometheus.py` checks that it lists exactly the exported metrics."""
    manual = (ROOT / "docs/operations/monitoring.md").read_text(encoding="utf-8")
    has_label_column = "| Labels |" in manual  # the manual of 0.2.0; later ones write `name{label}`
    tables = "\n".join(line for line in manual.splitlines() if line.startswith("| `orderwright_"))
    for name, labels, next_cell in re.findall(r"[|,] `(orderwright_\w+)(\{[\w,]+\})?`(?: \|([^|]*))?", tables):
        yield f"metric {name}", re.findall(r"\w+", next_cell if has_label_column else labels)
    rules = (ROOT / "deploy/prometheus/alerts.yml").read_text(encoding="utf-8")
    yield "metric alerts", re.findall(r"alert: (\w+)", rules)


def _tables() -> Entries:
    for model in READ_MODELS.values():
        yield from ((f"table {table.name}", list(table.columns)) for table in model.tables)
    yield "table projections", list(READ_MODELS)
    yield "table orderwright_outbox", re.findall(r"(?m)^    ([a-z_]+ [a-z]+)", outbox_writer.SCHEMA[0])
    [kinds] = [cls for cls in StrEnum.__subclasses__() if cls.__name__ == "Kind" and "MONEY_OWED" in cls.__members__]
    yield "table attention_items_v1 kinds", [kind.value for kind in kinds]  # the module differs between releases


if __name__ == "__main__":
    assert Path(orderwright.__file__).is_relative_to(ROOT), f"imported another Orderwright: {orderwright.__file__}"
    print(json.dumps(describe()))  # noqa: T201
