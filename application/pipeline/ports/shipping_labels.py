"""Interfaces for storing shipping label files and the shipment IDs that a carrier assigns.

The files and IDs are stored outside the event log. Their lookup key is the idempotency key of the label purchase.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import NamedTuple, Protocol

from orderwright.domain.outside import LabelBought
from orderwright.domain.shipping import LabelMediaType


class EncryptedLabel(NamedTuple):
    """A label file, encrypted with the key of the customer whose pseudonym is `owner`."""

    owner: str
    media_type: LabelMediaType
    ciphertext: bytes


class LabelWithFiles(LabelBought, frozen=True, kw_only=True):
    """A purchased label whose files, by key, the worker must store in the commit that records the purchase."""

    files: Mapping[str, EncryptedLabel]


class LabelFiles(Protocol):
    """Stores encrypted label files."""

    def add(self, files: Mapping[str, EncryptedLabel]) -> None:
        """Commit the files. A key that already has a file keeps it."""

    def get(self, key: str) -> EncryptedLabel | None:
        """Return the file, or None if there is none."""


def form_key(label_key: str, number: int) -> str:
    """Return the key in `LabelFiles` of a label's paper customs form. Numbers start at 1 and have no gaps."""
    return f"{label_key}:form:{number}"


class RateSurvey(NamedTuple):
    """The rates for a test parcel, as `services check` reports them.

    `unmatched` lists the allowed carriers and services without a rate. `messages` gives the carriers' reasons.
    """

    offered: Sequence[str] = ()
    unmatched: Sequence[str] = ()
    messages: str = ""


class CarrierShipments(Protocol):
    """Records the carrier's shipment ID for each label request, for carrier APIs without idempotency keys."""

    def bind(self, key: str, shipment_id: str) -> str:
        """Commit the shipment for this key, unless the key already has one. Return the key's shipment."""

    def set_tracking(self, key: str, tracking: str) -> None:
        """Record the tracking number of the key's shipment."""

    def by_key(self, key: str) -> str | None:
        """Return the key's shipment ID."""

    def by_tracking(self, tracking: str) -> str | None:
        """Return the ID of the newest shipment with this tracking number. Carriers reuse the numbers."""

    def key_of(self, shipment_id: str) -> str | None:
        """Return the key of a shipment."""

    def last_webhook_at(self, service: str) -> datetime | None:
        """Return when the inbox last received a webhook from this service about any recorded shipment."""
