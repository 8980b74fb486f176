"""Everything about a person as one document: for somebody who asks what is known of him."""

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

_OURS = ("content_hash", "payment_token", "token", "customer")
"""What says nothing to a person."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Export:
    """`document` is plain data, to be written as JSON."""

    safe: KeyStore
    store: Reader
    orders: Orders
    letters: Letters

    def document(self, found: Found) -> dict[str, Any]:
        """With all texts opened. Whatever was erased says so."""
        ordered = self.orders.of(found.owners) if found.owners else ()
        return {
            "known_as": list(found.words),
            "orders": [self._order(order.order_id) for order in ordered],
            "messages_that_were_never_orders": [
                {"at": letter.first_died_at, "text": (letter.body or b"").decode("utf-8", "backslashreplace")}
                for letter in letters_about(self.letters, found.words)
            ],
        }

    def _order(self, order_id: str) -> dict[str, Any]:
        return {
            "order_id": decode_id(order_id),
            "events": [
                {"at": one.recorded_at, "type": type(one.event).__name__, **_without_ours(shown(one.event, self.safe))}
                for one in self.store.read_orders([order_id])
            ],
        }


def _without_ours(data: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in data.items() if name not in _OURS}
