"""Generate the OpenAPI 3.1 document that describes the HTTP API."""

import inspect
import re
from collections.abc import Mapping
from typing import Any

import msgspec

from orderwright.application.api import error_responses
from orderwright.application.api.models import Document
from orderwright.application.api.operation import BASE_PATH, Operation
from orderwright.application.api.routes import OPERATIONS
from orderwright.application.api.submission import MAX_REQUEST_BYTES, SubmitResult
from orderwright.application.submission import OrderSubmission, order_schema
from orderwright.domain.id_encoding import MAX_ID_LENGTH

JSON = "application/json"

Schema = dict[str, Any]

_REFERENCE = "#/components/schemas/"
_ORDER = {"$ref": f"{_REFERENCE}OrderSubmission"}
_ERRORS = {
    "400": "The request is malformed.",
    "401": "The token is missing, invalid or revoked.",
    "403": "The token lacks a scope.",
    "404": "The object does not exist.",
    "422": "An argument is invalid, a business rule forbids the request, or the idempotency key was reused.",
    "429": "The token has exceeded its rate limit. Wait for `Retry-After` seconds.",
    "503": "A temporary failure. Repeat the request with the same order ID or idempotency key.",
}
_BODY_ERRORS = {"413": f"The body is larger than {MAX_REQUEST_BYTES} bytes.", "415": f"The body is not {JSON}."}
_IDEMPOTENCY_KEY = {
    "name": "Idempotency-Key",
    "in": "header",
    "description": "Makes the request safe to repeat. The same key with another body is refused. The key has at most "
    f"{MAX_ID_LENGTH} characters, and may be sent as a quoted string (RFC 8941).",
    "schema": {"type": "string", "minLength": 1, "maxLength": 2 * MAX_ID_LENGTH + 2, "pattern": "^[ -~]*$"},
}


def openapi_document() -> Schema:
    types: list[Any] = [error_responses.Problem]
    for operation in OPERATIONS.values():
        types += filter(None, [operation.parameters_type, operation.body_type, operation.result_type])
    references, schemas = msgspec.json.schema_components(types, ref_template=_REFERENCE + "{name}")
    paths: dict[str, Schema] = {}
    for operation in OPERATIONS.values():
        description = _operation(operation, dict(zip(types, references, strict=True)), schemas)
        paths.setdefault(operation.path, {})[operation.method.lower()] = description
    del schemas["Document"]  # a file is sent as the response body
    # An invalid order does not make its batch invalid; it gets the result `refused`.
    schemas["SubmitOrdersRequest"]["properties"]["orders"]["items"] = {"anyOf": [_ORDER, {}]}
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "Orderwright API",
            "version": "1",
            "description": "Amounts are integers in minor units. Percent-encode order IDs and SKUs in paths.",
        },
        "servers": [{"url": BASE_PATH}],
        "paths": paths,
        "components": {
            "schemas": schemas | _submission_schemas(),
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }


def _operation(operation: Operation, references: Mapping[Any, Schema], schemas: dict[str, Schema]) -> Schema:
    text, _, arguments = (inspect.getdoc(operation.function) or "").partition("\n\nArgs:")
    parameters = schemas.pop(operation.parameters_type.__name__)
    description: Schema = {
        "operationId": operation.name,
        "summary": operation.name.replace("_", " ").capitalize(),
        "description": text,
        "tags": [operation.scope.value],
        "security": [{"token": [operation.scope.value]}],
        "parameters": [
            {
                "name": name,
                "in": "path" if name in operation.path_names else "query",
                "required": name in operation.path_names or name in parameters["required"],
                "schema": schema,
            }
            for name, schema in parameters["properties"].items()
        ],
        "responses": _responses(operation, references),
    }
    if operation.method == "POST":
        body = references[operation.body_type] if operation.body_type else _ORDER
        description["parameters"].append(_IDEMPOTENCY_KEY)
        description["requestBody"] = {"required": True, "content": {JSON: {"schema": body}}}
    if operation.body_type:
        fields = schemas[operation.body_type.__name__]["properties"]
        for name, help_text in re.findall(r"^    (\w+): (.+(?:\n {8}.+)*)", arguments, re.MULTILINE):
            if name in fields:  # Python examples such as {2: 1} do not apply to JSON
                fields[name]["description"] = re.sub(r", such as `\{.*?`", "", " ".join(help_text.split()))
    return description


def _responses(operation: Operation, references: Mapping[Any, Schema]) -> Schema:
    result = operation.result_type
    content = {"*/*": {}} if result is Document else {JSON: {"schema": references[result]}}
    successes, errors = {"200": "Success."}, _ERRORS | (_BODY_ERRORS if operation.method == "POST" else {})
    if result is SubmitResult:
        successes = {"200": "The same order was accepted earlier.", "201": "The order is stored."}
        errors["409"] = "An order with this ID but different content exists."
    if operation.path.endswith("/edit"):
        errors["409"] = "The order has changed since `revision`, or another edit or a cancellation is in progress."
    problem = {error_responses.MEDIA_TYPE: {"schema": references[error_responses.Problem]}}
    return {
        status: {"description": text, "content": content if status in successes else problem}
        for status, text in sorted((successes | errors).items())
    } | {"431": {"description": "The URL and headers are too large.", "content": {"text/plain": {}}}}


def _submission_schemas() -> dict[str, Schema]:
    """Return the order's schema and its parts. A prefix keeps their names apart from those of the results."""
    order = OrderSubmission.model_json_schema(ref_template=_REFERENCE + "Submitted{model}")
    parts = {f"Submitted{name}": schema for name, schema in order.pop("$defs").items()}
    notes = {name: value for name, value in order_schema().items() if name in {"description", "examples"}}
    return parts | {"OrderSubmission": order | notes}
