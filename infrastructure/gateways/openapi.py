"""Our HTTP protocol as an OpenAPI 3.1 document, made of the table by which the client asks and of the models that read the answers."""

from collections.abc import Mapping, Sequence
from importlib.metadata import version
from typing import Any

from pydantic import TypeAdapter
from pydantic.json_schema import GenerateJsonSchema

from orderwright.application.ports.webhooks import KEY_OF_A_REQUEST
from orderwright.infrastructure.gateways import responses
from orderwright.infrastructure.gateways.connection_pool import LONGEST_KEY
from orderwright.infrastructure.gateways.protocol import OPERATIONS, Mutation, Operation, Query

Part = dict[str, Any]

ABOUT = """What Orderwright asks of a service of yours, and which answers it believes.

- **Every POST has a key.** The same key with the same body is the same request: act once, and give the same answer again, for a day at least.
- **A refusal is an answer**: `refused`, with a `code` of yours. An answer that is not in this document leaves open what was done, so Orderwright asks what became
  of the key before it asks for the same thing again.
- **Requests may get new fields**: ignore those that you do not know. An answer with a card number in it is refused."""

_ERRORS = {
    "400": ("WrongRequest", "The request makes no sense (or 422). A person looks at it"),
    "401": ("WrongToken", "This is not our token, and nothing was done (or 403). We come again later"),
    "409": ("KeyReused", "The key was used for another request. A person looks at it"),
    "429": ("ComeLater", "Nothing was done, and all of us are to come later (or 503, with `Retry-After`)"),
    "default": ("Unknown", "Nobody knows what was done, whatever the body says"),
}
_KEY: Part = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": True,
    "schema": {"type": "string", "pattern": rf"^[\x21-\x7e]{{1,{LONGEST_KEY}}}$"},
    "example": "WEB-2001+1:pick:1",
}
_RETRY_AFTER: Part = {"Retry-After": {"schema": {"type": "string"}, "description": "seconds, or a date"}}
_PROOFS: Part = {
    "token": {
        "type": "http",
        "scheme": "bearer",
        "description": "Our proof: the setting `service_token`. Whoever has another one, or none, is not Orderwright.",
    },
    "signature": {
        "type": "apiKey",
        "in": "header",
        "name": "Orderwright-Signature",
        "description": "Your proof: `t=TIME,v1=HEX`. TIME is in seconds since 1970, HEX the HMAC-SHA256 of TIME, a dot and the body, with the token as its key.",
    },
}
_HOOK: Part = {
    "summary": "Tell us to look again, instead of waiting to be asked: POST to /hooks/services of `orderwright web`",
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
                            "pattern": KEY_OF_A_REQUEST,
                            "description": "the `Idempotency-Key` of the request that this is about",
                        }
                    },
                }
            }
        },
    },
    "responses": {
        "200": {"description": "It is kept"},
        "400": {"description": "The signature or the body is wrong; the answer says what"},
        "503": {"description": "It could not be kept: send it again later"},
    },
}


def document(service: str = "") -> Part:
    """For one service, by its name in the settings, or for all."""
    chosen = {name: operations for name, operations in OPERATIONS.items() if service in {"", name}}
    schemas, parts = _schemas([one for operations in chosen.values() for one in operations])
    paths: dict[str, Part] = {"/healthz": {"get": _health(schemas["health"])}}
    for name, operations in chosen.items():
        for one in operations:
            method = "post" if isinstance(one, Mutation) else "get"
            paths.setdefault(one.path, {})[method] = {"tags": [name], **_operation(one, schemas)}
    return {
        "openapi": "3.1.0",
        "info": {
            "title": f"A {service} service for Orderwright" if service else "Services for Orderwright",
            "version": version("orderwright"),
            "description": ABOUT,
        },
        "security": [{"token": []}],
        "tags": [{"name": name} for name in chosen],
        "paths": paths,
        "webhooks": {"look_again": {"post": _HOOK}},
        "components": {
            "schemas": parts,
            "responses": {
                name: _problem(about, schemas["problem"]) if status != "default" else {"description": about}
                for status, (name, about) in _ERRORS.items()
            },
            "securitySchemes": _PROOFS,
        },
    }


def _operation(one: Operation, schemas: Mapping[str, Part]) -> Part:
    answer = _json(schemas[f"answer {one.path}"])
    answers = {
        "200": {"description": "The answer", **answer},
        "402": {"description": "The same, for whoever gives refusals a status of their own", **answer},
    }
    told = {"summary": one.about, "operationId": one.path.strip("/}").replace("/{", "_by_").replace("/", "_")}
    if isinstance(one, Mutation):
        return {
            **told,
            "parameters": [_KEY],
            "requestBody": {"required": True, **_json(schemas[f"body {one.path}"])},
            "responses": {
                **answers,
                **_errors("400", "401", "409", "429", "default"),
            },
        }
    name = one.path[one.path.index("{") + 1 : -1]
    return {
        **told,
        "parameters": [{"name": name, "in": "path", "required": True, "schema": {"type": "string"}}],
        "responses": {
            **answers,
            **_errors("401", "429", "default"),
            **_word(one, schemas["problem"]),
        },
    }


def _word(one: Query[Any], problem: Part) -> Part:
    if one.word is None:
        return {}
    status, error, about = one.word
    schema = {"allOf": [problem, {"properties": {"error": {"const": error}}}]}
    return {str(status): {"description": about, **_json(schema)}}


def _health(schema: Part) -> Part:
    return {
        "summary": "Whether you are there, and take our token; `orderwright doctor` asks",
        "operationId": "health",
        "responses": {"200": {"description": "All is well", **_json(schema)}, **_errors("401", "default")},
    }


def _errors(*statuses: str) -> Part:
    return {status: {"$ref": f"#/components/responses/{_ERRORS[status][0]}"} for status in statuses}


def _problem(about: str, schema: Part) -> Part:
    return {"description": about, **({"headers": _RETRY_AFTER} if "later" in about else {}), **_json(schema)}


def _json(schema: Part) -> Part:
    return {"content": {"application/json": {"schema": schema}}}


class _Untitled(GenerateJsonSchema):
    """The name of a field is title enough."""

    def field_title_should_be_set(self, schema: Any) -> bool:  # noqa: ANN401 - whatever pydantic makes of a type
        return False


def _schemas(operations: Sequence[Operation]) -> tuple[dict[str, Part], Part]:
    """Of every body and answer by its place, and the parts that they name."""
    wanted: dict[str, TypeAdapter[Any]] = {
        "health": TypeAdapter(responses.Health),
        "problem": TypeAdapter(responses.Problem),
    }
    for one in operations:
        wanted[f"answer {one.path}"] = one.answers
        if isinstance(one, Mutation):
            wanted[f"body {one.path}"] = TypeAdapter(one.body)
    found, common = TypeAdapter.json_schemas(
        [(place, "validation", adapter) for place, adapter in wanted.items()],
        ref_template="#/components/schemas/{model}",
        schema_generator=_Untitled,
    )
    return {str(place): schema for (place, _), schema in found.items()}, common["$defs"]
