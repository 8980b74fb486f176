"""Export all data about a customer as one document, for a GDPR subject access request."""

from dataclasses import dataclass
from typing import Any

from orderwright.application.ports.dead_letters import Letters
from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.store import Reader
from orderwright.application.privacy.dead_letter_search import letters_about
from orderwright.application.privacy.erasure import Orders
from orderwright.application.privacy.key_lookup import Found
from orderwright.application.queries.event_view import shown
from orderwright.domain.keys import decode_id

_INTERNAL_FIELDS = ("content_hash", "payment_token", "token", "customer")
"""Technical fields that mean nothing to the customer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Export:
    """Builds a customer's data export."""

    safe: KeyStore
    store: Reader
    orders: Orders
    letters: Letters

    def document(self, customer: Found) -> dict[str, Any]:
        """Return the decrypted data, ready for JSON serialization. Erased values are marked as such."""
        orders = self.orders.of(customer.owners) if customer.owners else ()
        return {
            "known_as": list(customer.words),
            "orders": [self._order(order.order_id) for order in orders],
            "messages_that_were_never_orders": [
                {"at": record.first_died_at, "text": (record.body or b"").decode("utf-8", "backslashreplace")}
                for record in letters_about(self.letters, customer.words)
            ],
        }

    def _order(self, order_id: str) -> dict[str, Any]:
        return {
            "order_id": decode_id(order_id),
            "events": [
                {
                    "at": recorded.recorded_at,
                    "type": type(recorded.event).__name__,
                    **_without_internal_fields(shown(recorded.event, self.safe)),
                }
                for recorded in self.store.read_orders([order_id])
            ],
        }


def _without_internal_fields(data: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in data.items() if name not in _INTERNAL_FIELDS}
