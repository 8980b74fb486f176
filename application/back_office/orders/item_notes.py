"""Decrypt the notes that explain an order's needs-attention items. The items themselves contain no personal data."""

from contextlib import suppress

from orderwright.application.back_office.custom_steps.queries import step_reason
from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.domain.order import Hold
from orderwright.domain.process import OrderView
from orderwright.domain.process.attention.hold_descriptions import hold_cause
from orderwright.domain.process.custom_steps.attention import item_key
from orderwright.domain.process.custom_steps.progress import tasks


def item_notes(view: OrderView, keys: Decryptor) -> dict[str, str]:
    """Return the note of each hold and the reason of each refused custom step, by the key of its item."""
    holds = [hold for hold in view.order.holds.values() if not _repeats_cause(view, hold)]
    notes = {hold.item_key: keys.decrypt_note(hold.note) for hold in holds}
    notes |= {item_key(task): step_reason(view, task, keys) for task in tasks(view) if task.run.status == "refused"}
    return {key: note for key, note in notes.items() if note}


def _repeats_cause(view: OrderView, hold: Hold) -> bool:
    """A plaintext note is usually Orderwright's own, which repeats the cause that the item states."""
    with suppress(Exception):  # the needs-attention rule for holds fails likewise, and its item reports that
        return not hold.has_typed_note and bool(hold_cause(view, hold.name))
    return False
