"""Define the type that describes an API operation. Encode and validate the arguments of an operation."""

import inspect
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from types import NoneType
from typing import Annotated, Any, Literal, NamedTuple, get_args, get_origin

import msgspec
from msgspec import UNSET, Meta, Struct

from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline.submission import FieldError, Refusal
from orderwright.domain.id_encoding import MAX_ID_LENGTH, encode_id, validate_id
from orderwright.domain.redaction import redact_repr

BASE_PATH = "/api/v1"
MAX_INTEGER = 2**53 - 1  # the largest integer that every JSON parser reads exactly

Id = Annotated[str, Meta(min_length=1, max_length=MAX_ID_LENGTH)]
Number = Annotated[int, Meta(ge=1, le=MAX_INTEGER)]

RAW_BODY = "raw_body"
"""The name of an argument that receives the request body unparsed."""


@redact_repr()
class Request(NamedTuple):
    """Encoded arguments: the path and query parameters, and the JSON body."""

    parameters: Mapping[str, Any]
    body: bytes = b""


@dataclass(frozen=True)
class Operation:
    """A function that clients can call, with its route and the scope that it requires.

    The function takes a `Context` and keyword-only arguments. Its signature defines the validation and the OpenAPI
    schemas. Arguments that are not in the path are query parameters for GET and fields of the body for POST.
    """

    method: Literal["GET", "POST"]
    path: str
    scope: Scope
    function: Callable[..., Any]

    @property
    def name(self) -> str:
        return self.function.__name__

    @cached_property
    def result_type(self) -> Any:  # noqa: ANN401 - a type annotation
        return inspect.signature(self.function).return_annotation

    @cached_property
    def arguments(self) -> Mapping[str, inspect.Parameter]:
        return dict(list(inspect.signature(self.function).parameters.items())[1:])

    @cached_property
    def path_names(self) -> list[str]:
        return re.findall(r"{(\w+)}", self.path)

    @cached_property
    def list_names(self) -> set[str]:
        """The query parameters that may be repeated."""
        return {name for name, argument in self.arguments.items() if get_origin(argument.annotation) is tuple}

    @cached_property
    def parameters_type(self) -> type[Struct]:
        return self._struct("Parameters", self.arguments if self.method == "GET" else self.path_names)

    @cached_property
    def body_type(self) -> type[Struct] | None:
        if self.method == "GET" or RAW_BODY in self.arguments:
            return None
        return self._struct("Request", [name for name in self.arguments if name not in self.path_names])

    def encode(self, arguments: Mapping[str, Any]) -> Request:
        """Encode the arguments that are not None. Raises `CommandRefused` if a path argument is invalid."""
        values = {name: value for name, value in arguments.items() if value is not None}
        path = {name: validate_id(str(values.pop(name, "")), name) for name in self.path_names}
        if self.method == "POST":
            return Request(path, values[RAW_BODY] if RAW_BODY in values else msgspec.json.encode(values))
        query = msgspec.to_builtins(values)
        return Request(path | {name: _as_text(value) for name, value in query.items()})

    def decode(self, request: Request) -> dict[str, Any]:
        """Return the function's arguments. Raises `Refusal` if they are invalid."""
        parameters = {
            name: _from_text(value) if name in self._unquoted_names else value
            for name, value in request.parameters.items()
        }
        try:
            parts = [msgspec.convert(parameters, self.parameters_type)]
            if self.body_type:
                parts.append(msgspec.json.decode(request.body, type=self.body_type))
        except msgspec.ValidationError as error:
            raise Refusal([self._field_error(str(error))]) from None
        except (msgspec.DecodeError, UnicodeError, RecursionError):
            reason = "must be a JSON object in UTF-8; send {} to use the defaults"
            raise Refusal([FieldError(field="request", reason=reason)], undecodable=True) from None
        values = {name: value for part in parts for name, value in msgspec.structs.asdict(part).items()}
        if RAW_BODY in self.arguments:
            values[RAW_BODY] = request.body
        return {name: value for name, value in values.items() if value is not UNSET}

    @cached_property
    def _unquoted_names(self) -> set[str]:
        """The names of the integer and boolean parameters, which `decode` converts from text.

        msgspec's lax mode could convert them, but it would also accept `2026` as a Unix time for a date parameter.
        """
        kinds = (msgspec.inspect.IntType, msgspec.inspect.BoolType)
        types = {
            field.name: msgspec.inspect.type_info(field.type) for field in msgspec.structs.fields(self.parameters_type)
        }
        return {name for name, info in types.items() if isinstance(getattr(info, "type", info), kinds)}

    def _struct(self, suffix: str, names: Iterable[str]) -> type[Struct]:
        fields = [_struct_field(self.arguments[name]) for name in names]
        name = self.name.title().replace("_", "") + suffix
        return redact_repr()(msgspec.defstruct(name, fields, kw_only=True, forbid_unknown_fields=True))

    def _field_error(self, message: str) -> FieldError:
        """Reword a msgspec error so that it repeats no input, which could be personal data."""
        location = re.search(r" - at `\$\.([a-z_0-9.\[\]]+)`\Z", message)
        field = location[1] if location else ""
        reason = message[: location.start()] if location else message
        if missing := re.fullmatch(r"Object missing required field `(\w+)`", reason):
            field, reason = f"{field}.{missing[1]}".lstrip("."), "is missing"
        elif reason.startswith("Object contains unknown field"):
            allowed = ", ".join(name for name in self.arguments if name not in {*self.path_names, RAW_BODY}) or "none"
            place = "query parameters" if self.method == "GET" else "body fields"
            reason = "has an unknown field; " + ("see openapi.json" if field else f"the {place} are: {allowed}")
        elif not reason.startswith(("Expected", "Invalid RFC3339")):
            choices = _choices(self.arguments[field]) if field in self.arguments else ""
            reason = f"must be one of {choices}" if choices else "is not an allowed value; see openapi.json"
        return FieldError(field=field or "request", reason=reason[0].lower() + reason[1:])


def stored_id(text: str, field: str) -> str:
    """Validate an order ID or SKU and return its stored form."""
    return encode_id(validate_id(text, field))


def _as_text(value: object) -> object:
    return str(value).lower() if isinstance(value, int) else value


def _from_text(value: object) -> object:
    if isinstance(value, str) and re.fullmatch(r"true|false|0|-?[1-9][0-9]{0,17}", value.lower()):
        return msgspec.json.decode(value.lower())
    return value


def _choices(argument: inspect.Parameter) -> str:
    kind = _struct_field(argument)[1]
    if get_origin(kind) is Literal:
        return ", ".join(map(str, get_args(kind)))
    return ", ".join(kind) if isinstance(kind, type) and issubclass(kind, StrEnum) else ""


def _struct_field(argument: inspect.Parameter) -> tuple[str, Any, Any]:
    """Return the msgspec field definition for an argument.

    An optional argument may be omitted but not null, so that `"amount": null` cannot refund a whole order.
    """
    kind, default = argument.annotation, argument.default
    if default is None:
        [kind] = [member for member in get_args(kind) if member is not NoneType]
        default = UNSET
    return argument.name, kind, msgspec.NODEFAULT if default is argument.empty else default
