"""Load and decrypt shipping label files for printing."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count

from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.shipping_labels import LabelFiles, form_key
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.queries.point_in_time import order_events
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.departures import require_parcel
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.shipping import LabelDocument
from orderwright.domain.streams import fulfillment_id


@dataclass(frozen=True, slots=True)
class LabelDocuments:
    """Reads and decrypts label files. If there is nothing to print, `CommandRefused` gives the reason."""

    store: EventReader
    files: LabelFiles
    key_store: KeyStore

    def of_parcel(self, view: OrderView, number: int) -> LabelDocument:
        """Return a parcel's current label. A label that must not be used is refused."""
        key = _usable_label(view, number)
        if view.fulfillments[number].lacks_file and self.files.get(key) is None:
            raise CommandRefused("Orderwright did not receive the label's file; print it at the shipping provider")
        return self.by_key(key)

    def forms_of_parcel(self, view: OrderView, number: int) -> list[LabelDocument]:
        """Return the paper customs forms of a parcel's current label. Raises `CommandRefused` if one is missing."""
        key = _usable_label(view, number)
        needed = view.fulfillments[number].paper_forms
        forms = [self.by_key(name) for name in self.form_keys(key)] if needed else []
        if len(forms) < needed:
            raise CommandRefused("a customs form has no stored file; print the forms at the shipping provider")
        return forms

    def form_keys(self, label_key: str) -> Iterator[str]:
        """Yield the keys of a label's stored customs forms."""
        for number in count(1):
            if self.files.get(key := form_key(label_key, number)) is None:
                return
            yield key

    def of_return(self, order_id: str, number: int) -> LabelDocument:
        """Return the label of a return, given the shop's order ID."""
        stored_id = encode_id(order_id)
        item = view_of(stored_id, order_events(self.store, stored_id)).returns.require(number)
        if item.status is ReturnStatus.CANCELLED:
            raise CommandRefused(f"return {number} was cancelled, so its label must not be used")
        if item.label.purchased is None:
            reason = "it was not bought yet" if item.label.requested else "none was ordered"
            raise CommandRefused(f"return {number} has no label to print: {item.label.error or reason}")
        return self.by_key(item.label.purchased.key)

    def by_key(self, key: str) -> LabelDocument:
        """Return the label that was bought with this idempotency key."""
        if (label := self.files.get(key)) is None:
            raise CommandRefused(
                "there is no label file: the carrier sent none, or it was deleted after the retention period"
            )
        if (customer_key := self.key_store.key(label.owner)) is None:
            raise CommandRefused(
                "the label is no longer available, because the customer's personal data was erased",
                code="personal_data_erased",
            )
        return LabelDocument(media_type=label.media_type, content=customer_key.decrypt_bytes(label.ciphertext))


def _usable_label(view: OrderView, number: int) -> str:
    """Return the key of a parcel's current label."""
    parcel = require_parcel(view, number)
    has_new_contents = parcel.outdated and not parcel.handed_over
    has_new_address = parcel.address != view.order.address and not parcel.handed_over
    for applies, reason in (
        (parcel.stood_down, "it was cancelled"),
        (view.order.cancelling and not parcel.handed_over, "the order is being cancelled"),
        (parcel.is_pickup(), "it is a store pickup"),
        (parcel.buys_label(), "its warehouse buys the label"),
        (not parcel.tracking, "none was bought yet"),
        (not parcel.followed, "its label is bought outside Orderwright"),
        (parcel.voided, "the label was voided at the shipping provider"),
        (has_new_contents, "the contents have changed, and the new label was not bought yet"),
        (has_new_address, "the address has changed, and the new label was not bought yet"),
    ):
        if applies:
            raise CommandRefused(f"parcel {number} has no label to print: {reason}")
    return f"{fulfillment_id(view.order_id, number)}:label:{parcel.labels}"
