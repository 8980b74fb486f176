"""Export all data about a customer as one document, for a GDPR subject access request."""

from base64 import b64encode
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from orderwright.application.ports.dead_letters import DeadLetterStore
from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.store import EventReader, RecordedEvent
from orderwright.application.privacy.dead_letter_search import dead_letters_mentioning
from orderwright.application.privacy.encryption_key_lookup import CustomerMatch
from orderwright.application.privacy.erasure import Orders
from orderwright.application.queries.event_view import display_data
from orderwright.application.queries.label_documents import LabelDocuments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import LabelStarted
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.returns import ReturnLabelCallStarted

_INTERNAL_FIELDS = ("content_hash", "payment_token", "token", "customer")
"""Technical fields that mean nothing to the customer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Export:
    """Builds a customer's data export."""

    key_store: KeyStore
    store: EventReader
    orders: Orders
    dead_letters: DeadLetterStore
    labels: LabelDocuments

    def document(self, customer: CustomerMatch) -> dict[str, Any]:
        """Return the decrypted data, ready for JSON serialization. Erased values are marked as such."""
        orders = self.orders.of(customer.owners) if customer.owners else ()
        return {
            "known_as": list(customer.identifiers),
            "orders": [self._order(order.order_id) for order in orders],
            "messages_that_were_never_orders": [
                {"at": record.first_died_at, "text": (record.body or b"").decode("utf-8", "backslashreplace")}
                for record in dead_letters_mentioning(self.dead_letters, customer.identifiers)
            ],
        }

    def _order(self, order_id: str) -> dict[str, Any]:
        history = self.store.read_orders([order_id])
        return {
            "order_id": decode_id(order_id),
            "events": [
                {
                    "at": recorded.recorded_at,
                    "type": type(recorded.event).__name__,
                    **_without_internal_fields(display_data(recorded.event, self.key_store)),
                }
                for recorded in history
            ],
            "label_files": list(self._label_files(history)),
        }

    def _label_files(self, history: Sequence[RecordedEvent]) -> Iterator[dict[str, str]]:
        """Yield the file of each label request, even if the label was voided or its purchase is not recorded yet."""
        for key in [row.event.key for row in history if isinstance(row.event, LabelStarted | ReturnLabelCallStarted)]:
            try:
                label = self.labels.by_key(key)
            except CommandRefused:
                continue  # the file was never stored, has expired or was erased
            yield {"key": key, "media_type": label.media_type, "content": b64encode(label.content).decode()}


def _without_internal_fields(data: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in data.items() if name not in _INTERNAL_FIELDS}
