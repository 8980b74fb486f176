"""Generate the OpenAPI 3.1 document for the HTTP API that Orderwright expects external services to implement."""

from collections.abc import Mapping, Sequence
from importlib.metadata import version
from typing import Any

from pydantic import TypeAdapter
from pydantic.json_schema import GenerateJsonSchema

from orderwright.application.pipeline.ports.incoming_webhooks import IDEMPOTENCY_KEY_PATTERN
from orderwright.infrastructure.gateways import responses
from orderwright.infrastructure.gateways.connection_pool import MAX_KEY_LENGTH
from orderwright.infrastructure.gateways.http_endpoints import OPERATIONS, PICK, REFUND, Mutation, Operation

JsonObject = dict[str, Any]

DESCRIPTION = """The HTTP API that your service implements for Orderwright.

- **Every POST has an idempotency key.** A request with the same key and body is a retry. Perform the operation once and
  return the same response for at least 24 hours.
- **A rejection is a regular response.** Return `refused` with your own `code`. Any response not described here is an
  unknown outcome: Orderwright looks up the idempotency key before it retries.
- **Requests may gain new fields.** Ignore fields that you do not recognize.
- **Never return card numbers.** Orderwright rejects responses that contain one."""

_ERRORS = {
    "400": ("WrongRequest", "Invalid request (also 422). An operator must review it"),
    "401": ("WrongToken", "Invalid token (also 403). The request had no effect and is retried later"),
    "409": ("KeyReused", "The idempotency key was used for a different request. An operator must review it"),
    "429": ("ComeLater", "Rate limited (also 503 with `Retry-After`). No effect; all workers back off and retry later"),
    "default": ("Unknown", "The outcome is treated as unknown, regardless of the body"),
}
_KEY: JsonObject = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": True,
    "schema": {"type": "string", "pattern": rf"^[\x21-\x7e]{{1,{MAX_KEY_LENGTH}}}$"},
    "example": "WEB-2001+1:pick:1",
}
_REQUEST_DIGEST: JsonObject = {
    "name": "Request-Digest",
    "in": "header",
    "schema": {"type": "string", "maxLength": 32},
    "description": "Return it as `request_digest`. It identifies a repeated refund request after a database restore",
}
_ORDER_ID: JsonObject = {
    "name": "Order-Id",
    "in": "header",
    "schema": {"type": "string"},
    "description": "The shop's order ID, as percent-encoded UTF-8",
    "example": "WEB-2001",
}
_EXTRA_HEADERS = {REFUND.path: [_REQUEST_DIGEST], PICK.path: [_ORDER_ID]}
_RETRY_AFTER: JsonObject = {"Retry-After": {"schema": {"type": "string"}, "description": "Seconds or an HTTP date"}}
_SECURITY_SCHEMES: JsonObject = {
    "token": {
        "type": "http",
        "scheme": "bearer",
        "description": "Orderwright sends its `service_token` setting. Reject a missing or different token.",
    },
    "signature": {
        "type": "apiKey",
        "in": "header",
        "name": "Orderwright-Signature",
        "description": "Webhook signature: `t=TIME,v1=HEX`. TIME is Unix time in seconds. "
        "HEX is the HMAC-SHA256 of TIME, a dot and the body, keyed with the token.",
    },
}
_WEBHOOK: JsonObject = {
    "summary": "Trigger a status lookup before the next poll: POST to /webhooks/services of `orderwright web`",
    "security": [{"signature": []}],
    "requestBody": {
        "required": True,
        "content": {
            "application/json": {
                "schema": {
                    "type": "object",
                    "required": ["key"],
                    "properties": {
                        "key": {
                            "type": "string",
                            "maxLength": 1000,
                            "pattern": IDEMPOTENCY_KEY_PATTERN,
                            "description": "The `Idempotency-Key` of the request whose status changed, such as a pick",
                        }
                    },
                }
            }
        },
    },
    "responses": {
        "200": {"description": "The webhook was stored"},
        "400": {"description": "Invalid signature or body; see the response for details"},
        "503": {"description": "The webhook could not be stored; retry later"},
    },
}


def document(service: str = "") -> JsonObject:
    """Build the document for one service (by its name in the settings), or for all services by default."""
    selected = {name: operations for name, operations in OPERATIONS.items() if service in {"", name}}
    schemas, components = _schemas([operation for operations in selected.values() for operation in operations])
    paths: dict[str, JsonObject] = {"/healthz": {"get": _health(schemas["health"])}}
    for name, operations in selected.items():
        for operation in operations:
            method = "post" if isinstance(operation, Mutation) else "get"
            paths.setdefault(operation.path, {})[method] = {"tags": [name], **_operation(operation, schemas)}
    return {
        "openapi": "3.1.0",
        "info": {
            "title": f"A {service} service for Orderwright" if service else "Services for Orderwright",
            "version": version("orderwright"),
            "description": DESCRIPTION,
        },
        "security": [{"token": []}],
        "tags": [{"name": name} for name in selected],
        "paths": paths,
        "webhooks": {"look_again": {"post": _WEBHOOK}},
        "components": {
            "schemas": components,
            "responses": {
                name: _error_response(status, description, schemas["problem"])
                for status, (name, description) in _ERRORS.items()
            },
            "securitySchemes": _SECURITY_SCHEMES,
        },
    }


def _operation(operation: Operation, schemas: Mapping[str, JsonObject]) -> JsonObject:
    response = _json(schemas[f"response {operation.path}"])
    results = {
        "200": {"description": "The result of the operation", **response},
        "402": {"description": "Same as 200, for services that use a separate status for rejections", **response},
    }
    common = {
        "summary": operation.description,
        "operationId": operation.path.strip("/}").replace("/{", "_by_").replace("/", "_"),
    }
    if isinstance(operation, Mutation):
        return {
            **common,
            "parameters": [_KEY, *_EXTRA_HEADERS.get(operation.path, [])],
            "requestBody": {"required": True, **_json(schemas[f"body {operation.path}"])},
            "responses": results | _errors("400", "401", "409", "429", "default"),
        }
    name = operation.path[operation.path.index("{") + 1 : -1]
    results |= _errors("401", "429", "default")
    if expected := operation.expected_error:
        schema = {"allOf": [schemas["problem"], {"properties": {"error": {"const": expected.error}}}]}
        results[str(expected.status)] = {"description": expected.description, **_json(schema)}
    return {
        **common,
        "parameters": [
            {"name": name, "in": "path", "required": True, "schema": {"type": "string"}},
            *(
                {"name": parameter, "in": "query", "description": description, "schema": {"type": "string"}}
                for parameter, description in operation.query_parameters
            ),
        ],
        "responses": results,
    }


def _health(schema: JsonObject) -> JsonObject:
    return {
        "summary": "Check availability and authentication; called by `orderwright doctor`",
        "operationId": "health",
        "responses": {"200": {"description": "The service is healthy", **_json(schema)}, **_errors("401", "default")},
    }


def _errors(*statuses: str) -> JsonObject:
    return {status: {"$ref": f"#/components/responses/{_ERRORS[status][0]}"} for status in statuses}


def _error_response(status: str, description: str, schema: JsonObject) -> JsonObject:
    headers = {"headers": _RETRY_AFTER} if status in {"401", "429"} else {}
    body = {} if status == "default" else _json(schema)
    return {"description": description, **headers, **body}


def _json(schema: JsonObject) -> JsonObject:
    return {"content": {"application/json": {"schema": schema}}}


class _SchemaWithoutTitles(GenerateJsonSchema):
    """Schema generator that omits field titles, which would only repeat the field names."""

    def field_title_should_be_set(self, schema: Any) -> bool:  # noqa: ANN401 - any pydantic core schema
        return False


def _schemas(operations: Sequence[Operation]) -> tuple[dict[str, JsonObject], JsonObject]:
    """Return the request and response schemas by lookup key, and the component schemas that they reference."""
    adapters: dict[str, TypeAdapter[Any]] = {
        "health": TypeAdapter(responses.Health),
        "problem": TypeAdapter(responses.Problem),
    }
    for operation in operations:
        adapters[f"response {operation.path}"] = operation.response_type
        if isinstance(operation, Mutation):
            adapters[f"body {operation.path}"] = TypeAdapter(operation.body)
    schemas, common = TypeAdapter.json_schemas(
        [(key, "validation", adapter) for key, adapter in adapters.items()],
        ref_template="#/components/schemas/{model}",
        schema_generator=_SchemaWithoutTitles,
    )
    return {str(key): schema for (key, _), schema in schemas.items()}, common["$defs"]
