"""Export all data about a customer as one document, for a GDPR subject access request."""

from base64 import b64encode
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from orderwright.application.back_office.privacy.customer_keys import CustomerMatch
from orderwright.application.back_office.privacy.customer_orders import OrderReader
from orderwright.application.back_office.privacy.dead_letter_search import MessageMatch, find_messages, parts_of
from orderwright.application.back_office.shipping.label_documents import LabelDocuments
from orderwright.application.pipeline.ports.dead_letters import DeadLetterStore
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.event_view import display_data
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import LabelStarted
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.returns import ReturnLabelCallStarted

_INTERNAL_FIELDS = ("content_hash", "payment_token", "token", "customer")
"""Technical fields that mean nothing to the customer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Export:
    """Builds a customer's data export."""

    orders: OrderReader
    dead_letters: DeadLetterStore
    labels: LabelDocuments

    def document(
        self, customer: CustomerMatch, confirmed: Collection[int] = ()
    ) -> tuple[dict[str, Any], tuple[int, ...]]:
        """Return the decrypted data, ready for JSON serialization, and the IDs of the possible matches that it omits.

        `confirmed` lists the possible matches to include. Erased values are marked as such.
        """
        order_ids = [name for name in self.orders.index.of(customer.owners) if name not in customer.other_orders]
        orders = [order for order in self.orders.of(customer.owners) if order.order_id not in customer.other_orders]
        people = {decode_id(order.order_id): order.corrected for order in orders}
        found = find_messages(self.dead_letters, customer, people, confirmed)
        document = {
            "known_as": list(customer.identifiers),
            "orders": [self._order(order_id) for order_id in order_ids],
            "messages_that_were_never_orders": [self._message(match) for match in found.matches],
        }
        return document, found.possible

    def _message(self, match: MessageMatch) -> dict[str, Any]:
        """Return only the customer's parts, because a message may also contain other people's orders."""
        [record] = self.dead_letters.get([match.id])
        text = b"\n".join(part.content() for part in parts_of(record) if part.digest() in match.digests)
        return {"at": record.first_died_at, "text": text.decode("utf-8", "backslashreplace")}

    def _order(self, order_id: str) -> dict[str, Any]:
        history = self.orders.store.read_orders([order_id])
        events = list(map(self._event, history))
        return {"order_id": decode_id(order_id), "events": events, "label_files": list(self._label_files(history))}

    def _event(self, recorded: RecordedEvent) -> dict[str, Any]:
        data = display_data(recorded.event, self.orders.key_store)
        shown = {name: value for name, value in data.items() if name not in _INTERNAL_FIELDS}
        return {"at": recorded.recorded_at, "type": type(recorded.event).__name__, **shown}

    def _label_files(self, history: Sequence[RecordedEvent]) -> Iterator[dict[str, str]]:
        """Yield the files of each label request, even if the label was voided or its purchase is not recorded yet."""
        requests = [row.event.key for row in history if isinstance(row.event, LabelStarted | ReturnLabelCallStarted)]
        for key in [key for request in requests for key in (request, *self.labels.form_keys(request))]:
            try:
                label = self.labels.by_key(key)
            except CommandRefused:
                continue  # the file was never stored, has expired or was erased
            yield {"key": key, "media_type": label.media_type, "content": b64encode(label.content).decode()}
