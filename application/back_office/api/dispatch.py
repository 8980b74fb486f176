"""Run an API operation after checking the caller's permissions and validating the arguments.

Idempotency keys are remembered for 24 hours. Repeating a request with the same key returns the first result. Reusing
the key for a different request is an error.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from typing import Any, get_origin

import orjson
from msgspec import json, structs

from orderwright.application.back_office.api.commands import CommandResponse
from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.models import OmittedOrder, Page
from orderwright.application.back_office.api.operation import Operation, Request
from orderwright.application.back_office.api.scopes import ARGUMENT_SCOPES, Scope
from orderwright.application.pipeline.commands.key_spellings import check_key, unquote_key
from orderwright.application.pipeline.commands.result import KeyConflict, Status
from orderwright.application.pipeline.damaged_orders import collect_omitted, naming_order
from orderwright.domain.errors import CommandRefused, Transient, VersionConflict
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import CustomerIdentity
from orderwright.domain.text import encode_text


def dispatch(operation: Operation, context: Context, request: Request) -> Any:  # noqa: ANN401 - the operation's result
    """Return the operation's result. Raises `PermissionDenied`, `CommandRefused` or `Transient`."""
    context.require(operation.scope)
    check_key(context.key)
    context = replace(context, key=unquote_key(context.key))
    arguments = operation.decode(request)
    for name, scope in ARGUMENT_SCOPES.items():
        if arguments.get(name):
            context.require(scope)
    is_list = get_origin(operation.result_type) is Page  # no other result can name an omitted order
    try:
        with collect_omitted(is_allowed=is_list) as omitted, naming_order(arguments.get("order_id")):
            if context.key and not arguments.get("dry_run"):
                return _run_once(operation, context, request, arguments)
            result = operation.function(context, **arguments)
    except VersionConflict as error:
        raise Transient("other requests kept changing the same order or stock; try again") from error
    named = tuple(OmittedOrder(order_id=decode_id(key), reason=str(failure)) for key, failure in omitted.items())
    return replace(result, omitted_orders=named) if named else result


def _run_once(operation: Operation, context: Context, request: Request, arguments: Mapping[str, Any]) -> object:
    """Run the operation, or return the result saved under its idempotency key.

    Even without a saved result, a command takes effect only once: the command handler stores the key with the events.
    """
    store = context.backend.idempotency_keys()
    key = sha256(json.encode([context.actor, operation.name, request.parameters, context.key])).digest()
    fingerprint = _fingerprint(context, request.body)
    first_fingerprint, first_result = store.claim(key, fingerprint)
    if first_fingerprint != fingerprint and not _is_duplicate_command(operation, context, arguments, first_result):
        raise KeyConflict("this idempotency key was already used for a different request; use a new key", field="key")
    if first_result is not None:
        result = json.decode(first_result, type=operation.result_type)
        return structs.replace(result, status=Status.DUPLICATE) if _has_status(result, Status.APPLIED) else result
    try:
        result = operation.function(context, **arguments)
    except CommandRefused:
        store.release(key)
        raise
    # The intake recognizes a repeated order itself. A duplicate must not hide the result of a concurrent first request.
    if operation.scope is not Scope.SUBMIT and not _has_status(result, Status.DUPLICATE):
        store.complete(key, fingerprint, json.encode(result, enc_hook=encode_text))
    return result


def _is_duplicate_command(
    operation: Operation, context: Context, arguments: Mapping[str, Any], first_result: bytes | None
) -> bool:
    """Ask the handler, in a dry run, whether another body describes the first request, as with reordered lines."""
    is_order_command = operation.result_type is CommandResponse and "order_id" in arguments
    if not is_order_command or first_result is None:
        return False
    try:
        result = operation.function(context, **{**arguments, "dry_run": True})
    except CommandRefused:
        return False
    # The caller gets the first result, which would hide a new notice, such as that another note was not stored.
    first_notice = json.decode(first_result, type=CommandResponse).notice
    return result.status is Status.DUPLICATE and not result.uncompared and result.notice in {"", first_notice}


def _has_status(result: object, status: Status) -> bool:
    return isinstance(result, CommandResponse) and result.status is status


def _fingerprint(context: Context, body: bytes) -> bytes:
    """Hash a body regardless of spacing, field order and `confirm`. The hash is keyed, as it can cover personal data."""
    with suppress(orjson.JSONDecodeError, orjson.JSONEncodeError):
        fields = orjson.loads(body)
        if isinstance(fields, dict):
            fields.pop("confirm", None)
        body = orjson.dumps(fields, option=orjson.OPT_SORT_KEYS)
    return context.backend.keys().lookup(CustomerIdentity(message=f"{context.key} {sha256(body).hexdigest()}"))
