"""Link a Stripe object, such as a payment or refund, to an installation and an order through its metadata.

Orderwright sets these fields in its requests to Stripe. If a response is lost, Orderwright looks for the fields in
Stripe to learn whether Stripe executed the request. Staff can also see the fields in the Stripe Dashboard.

Installations that share a Stripe account may use the same order IDs. To tell their orders apart, each installation adds
its own ID to idempotency keys and Stripe metadata.

Two orders must never use the same payment. Orderwright enforces this rule in its database, because Stripe cannot check
and update metadata in one atomic operation.

An order keeps its payment even if the order is cancelled or gets a new token.
"""

import re
from collections.abc import Mapping
from hashlib import sha256

from orderwright.application.pipeline.ports.payment_bindings import InstallationRecord, PaymentBindings
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.domain import id_encoding
from orderwright.domain.errors import StoreUnavailable, Transient
from orderwright.domain.outside import ANOTHER_ORDER, CapturePayment, RefundPayment, Refused, VoidPayment
from orderwright.domain.streams import order_of_key

MAX_KEY_LENGTH = 255

INSTALLATION = "orderwright_installation"
ORDER = "orderwright_order"
KEY = "orderwright_key"
REQUEST = "orderwright_request"
"""The `request_digest` of a refund."""
CAPTURE = "orderwright_capture"
"""The key and amount of the payment's latest capture. Each capture overwrites it."""
CAPTURES = "orderwright_captures"
"""The `short_tag` of each capture that left the payment open, separated by spaces.

Stripe allows 50 captures of a payment, but only 50 metadata fields of 500 characters (docs.stripe.com/metadata), so
the tags share one field. An order has one payment request in progress at a time, so no two captures extend it at once.
"""
MAX_CAPTURES = 50
EXPECTED = "orderwright_expected_by"
"""The order that is waiting for this payment. It only routes webhooks and does not reserve the payment."""

_CHECK_KEY = re.compile(r"check-[0-9a-f]{32}[:+]")  # see `CheckRunner.new_order_id`


def to_stripe_key(key: str) -> str:
    """Hash an idempotency key that exceeds Stripe's length limit, as keys of non-Latin order IDs can."""
    return key if len(key) <= MAX_KEY_LENGTH else f"sha256:{sha256(key.encode()).hexdigest()}"


def short_tag(capture_tag: str) -> str:
    """Shorten a value of `CAPTURE`, so that the tags of 50 captures fit into `CAPTURES`."""
    return sha256(capture_tag.encode()).hexdigest()[:9]


def capture_tags(metadata: Mapping[str, str]) -> list[str]:
    """Return the short tags of a payment's captures, oldest first. Releases up to 0.11.0 set only `CAPTURE`."""
    tags = metadata.get(CAPTURES, "").split()
    if CAPTURE in metadata:
        tags.append(short_tag(metadata[CAPTURE]))
    return list(dict.fromkeys(tags))


def authorization_fields(order_id: str, key: str) -> dict[str, str]:
    """Return the form fields that tag an authorization with its order ID and idempotency key."""
    return {f"metadata[{ORDER}]": id_encoding.decode_id(order_id), f"metadata[{KEY}]": to_stripe_key(key)}


class Installation:
    """Tags and recognizes the Stripe objects of this Orderwright installation.

    Health and conformance checks have no database and pass no `bindings`. There is then no installation ID, and only
    Stripe's metadata decides which order owns a payment.
    """

    def __init__(self, bindings: PaymentBindings | None = None) -> None:
        self.bindings = bindings
        self._record = bindings.installation() if bindings else InstallationRecord()
        self._legacy_keys = frozenset(map(to_stripe_key, self._record.legacy_keys))

    def scope(self, key: str, fields: Mapping[str, str | int]) -> tuple[str, Mapping[str, str | int]]:
        """Add the ID to a request's idempotency key, and to its metadata if it sets any."""
        installation_id = self._id_for(key)
        if not installation_id:
            return key, fields
        if any(name.startswith("metadata[") for name in fields):
            fields = {**fields, f"metadata[{INSTALLATION}]": installation_id}
        return to_stripe_key(f"{installation_id}/{key}"), fields

    def created(self, metadata: Mapping[str, str], key: str) -> bool:
        """Return whether this installation created an object with the request that has this key."""
        own_ids = {self._record.id, self._id_for(key)}
        return metadata.get(KEY) == key and metadata.get(INSTALLATION, "") in own_ids

    def is_foreign(self, metadata: Mapping[str, str]) -> bool:
        """Return whether another installation or `services check` tagged the object. Earlier releases set no ID."""
        if INSTALLATION in metadata:
            return metadata[INSTALLATION] != self._record.id
        return self.bindings is not None and bool(_CHECK_KEY.match(metadata.get(KEY, "")))

    def claim(self, object_id: str, metadata: Mapping[str, str], order_id: str) -> bool:
        """Bind a PaymentIntent or Checkout Session to the order if it is free. Return whether the order owns it."""
        if self.is_foreign(metadata):
            return False
        if owner := self._record.shared_payments.get(object_id):
            return owner == order_id
        if ORDER in metadata:  # set after a successful claim, or by an earlier release
            return metadata[ORDER] == id_encoding.decode_id(order_id)
        if (bindings := self.bindings) is None:
            return True
        try:
            return run_blocking(lambda: bindings.bind(object_id, order_id)) == order_id
        except StoreUnavailable as error:
            raise Transient(f"cannot check which order owns {object_id}: {error}") from error

    def reject_shared(self, request: CapturePayment | VoidPayment | RefundPayment) -> Refused | None:
        """Reject the request if its payment belongs to another order. Earlier releases let two orders share one."""
        owner = self._record.shared_payments.get(request.authorization)
        return Refused(code=ANOTHER_ORDER) if owner and owner != order_of_key(request.key) else None

    def _id_for(self, key: str) -> str:
        """Return the installation ID for a request, or "" if an earlier release started the request without one.

        A request that was in progress during the upgrade must be resent with exactly the same key and body.
        """
        return "" if key in self._legacy_keys else self._record.id
