"""Use idempotency keys to detect that a command, such as a refund, has already been executed.

The caller's key is stored in the metadata of the events that the command produces. When a caller sends the same key
again, this module finds those events, so that the command handler can compare them with the new request.
"""

from collections.abc import Sequence
from uuid import uuid4

from orderwright.application.commands.command import OrderCommand, StockCommand, Transition
from orderwright.application.engine.order_runner import view_of
from orderwright.application.ports.store import Meta, RecordedEvent
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id, validate_id

MAX_KEY_BYTES = 2_000  # PostgreSQL limits the size of an index entry


def command_id(command: OrderCommand | StockCommand, key: str) -> str:
    """Scope a key to the operation and to the order or stock. Without a key the ID is random."""
    if isinstance(command, OrderCommand):
        if "\0" in key or len(key.encode(errors="replace")) > MAX_KEY_BYTES:
            raise CommandRefused(f"must be at most {MAX_KEY_BYTES} bytes, without NUL characters", field="key")
        return f"{command.operation}:{encode_id(command.order_id)}:{key or uuid4()}"
    key = validate_id(command.idempotency_key(key) or str(uuid4()))
    return f"{command.operation}:{encode_id(key)}:{command.warehouse}:{encode_id(command.sku)}"


def find_earlier(command: OrderCommand, key: str, history: Sequence[RecordedEvent]) -> Transition | None:
    """Return what this operation did under this key, given all events of the order.

    Requests are compared with events because a stored request hash would be derived from personal data and would remain
    after a GDPR erasure. Comparing events also works for keys that earlier releases stored.
    """
    if not key:
        return None
    order_id, current = encode_id(command.order_id), command_id(command, key)
    # Earlier releases stored unscoped keys, from the CLI, from files and from the dashboard. They set no `audit`.
    legacy = {key, f"{key}:{order_id}", f"web:{key}"}

    def used_key(meta: Meta) -> bool:
        return meta.command_id == current or (not meta.audit and meta.command_id in legacy)

    found = next((row for row in history if isinstance(row.event, command.records) and used_key(row.meta)), None)
    if found is None:
        return None
    rows = [row for row in history if row.meta.command_id == found.meta.command_id]
    start = min(row.position for row in rows)
    before = view_of(order_id, [row for row in history if row.position < start])
    return Transition.of(before, tuple((row.stream, (row.event,)) for row in rows))
