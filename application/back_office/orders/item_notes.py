"""Decrypt the notes that explain an order's needs-attention items. The items themselves contain no personal data."""

from orderwright.application.back_office.custom_steps.queries import step_reason
from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.domain.process import OrderView
from orderwright.domain.process.attention.hold_descriptions import hold_cause
from orderwright.domain.process.custom_steps.attention import item_key
from orderwright.domain.process.custom_steps.progress import tasks


def item_notes(view: OrderView, keys: Decryptor) -> dict[str, str]:
    """Return the note of each hold and the reason of each refused custom step, by the key of its item."""
    # A plaintext note is usually Orderwright's own, which repeats the cause that the item states.
    holds = [hold for hold in view.order.holds.values() if hold.has_typed_note or not hold_cause(view, hold.name)]
    notes = {hold.item_key: keys.decrypt_note(hold.note) for hold in holds}
    notes |= {item_key(task): step_reason(view, task, keys) for task in tasks(view) if task.run.status == "refused"}
    return {key: note for key, note in notes.items() if note}
