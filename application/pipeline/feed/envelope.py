"""Convert stored events to the format that external consumers receive.

Order IDs and SKUs are stored in an escaped form, so the conversion restores their original text. Consumers can read
neither personal data nor payment tokens from the converted events.
"""

from collections.abc import Callable, Iterator
from datetime import datetime
from typing import Any, Generic, NoReturn, TypeVar, get_args

from msgspec import Struct, to_builtins
from msgspec.structs import fields, replace

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain import streams
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldPlaced, OrderPlaced
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.public_model import SchemaHandler, object_schema
from orderwright.domain.redaction import redact_repr
from orderwright.domain.stock import StockAdjusted
from orderwright.domain.values import OrderLine

REDACTED = "[redacted]"

E = TypeVar("E")
E_co = TypeVar("E_co", covariant=True)


@redact_repr("data")
class UntypedEvent(Struct, frozen=True, kw_only=True):
    """An event from a newer server whose type or structure this client does not know."""

    type: str
    """The server's name for the event type."""
    data: dict[str, Any]
    """The event's JSON object."""


class Envelope(Struct, Generic[E_co], frozen=True, gc=False):
    """An event with its log position and time. Order IDs and SKUs appear exactly as the shop submitted them.

    Encrypted data is not decrypted. All payment tokens, and any unencrypted personal data or notes, are
    replaced by `[redacted]`, except for the reasons that the hold rule returned. Idempotency keys are unchanged, so
    that they match external services' records.
    """

    position: int
    """The event's place in the global order. Positions are unique and increasing, but not consecutive."""
    recorded_at: datetime
    """When the database stored the event."""
    event: E_co
    order_id: str | None = None
    """The order that the event concerns, if any. Stock allocations, backorders and `ReservationOrdered` have one too."""
    parcel: int | None = None
    """The parcel number, if the event concerns one parcel."""
    warehouse: str | None = None
    """Set for stock events."""
    sku: str | None = None
    """Set for stock events."""

    @property
    def type(self) -> str:
        """The name of the event's type, such as `OrderPlaced`."""
        return self.event.type if isinstance(self.event, UntypedEvent) else type(self.event).__name__

    def to_dict(self) -> dict[str, Any]:
        """Return the JSON object that `orderwright events` prints."""
        document = {"position": self.position, "type": self.type, **to_builtins(self)}
        if isinstance(self.event, UntypedEvent):
            document["event"] = document["event"]["data"]
        return document

    def __iter__(self) -> Iterator[tuple[str, Any]]:
        """Yield the items of `to_dict`. FastAPI calls `dict()` on an object of an unknown type."""
        return iter(self.to_dict().items())

    @classmethod
    def __get_pydantic_core_schema__(cls, _source: object, handler: SchemaHandler) -> dict[str, Any]:
        def refuse(_values: object) -> NoReturn:
            raise ValueError("an Envelope can be a response, but not an input")

        return object_schema(cls, handler.generate_schema(dict[str, Any]), refuse, cls.to_dict)


def public_envelope(position: int, stream: str, event: E, recorded_at: datetime) -> Envelope[E]:
    """Build the public form of a stored event."""
    category, subject, parcel = streams.parse_stream(stream)
    order_id = subject if category in streams.ORDER_CATEGORIES else ""
    warehouse = sku = None
    if category == "stock":
        warehouse, sku = map(decode_id, streams.warehouse_and_sku(stream))
    if category in {"stock", "reservation"}:
        order_id = getattr(event, "order_id", "")
    if not parcel and (fulfillment := getattr(event, "fulfillment_id", "")):
        owner, parcel = streams.split_fulfillment_id(fulfillment)
        order_id = order_id or owner
    public_id = decode_id(order_id) or None
    return Envelope(position, recorded_at, public_event(event), public_id, parcel or None, warehouse, sku)


def from_recorded(recorded: RecordedEvent) -> Envelope[Any]:
    """Build the public form of a recorded event."""
    event = replace(recorded.event, reason=REDACTED) if has_typed_reason(recorded) else recorded.event
    return public_envelope(recorded.position, recorded.stream, event, recorded.recorded_at)


def has_typed_reason(recorded: RecordedEvent) -> bool:
    """Return whether a person wrote a stock adjustment's reason. Like an order's note, it can then name a customer."""
    if type(recorded.event) is not StockAdjusted:
        return False
    meta = recorded.meta
    return meta.command_id.startswith("adjust:") and not meta.actor.startswith("shop:")  # see `AdjustStock.operation`


def public_event(event: E) -> E:
    """Return the public form of an event or of a struct in it. It is copied only if a field changes."""
    result: Any = event
    if type(event) is HoldPlaced and result.rule_reason:  # a rule receives no personal data
        return event
    if type(event) is OrderPlaced and not result.person.owner:  # format 1 had no pseudonyms or keyed hashes
        result = replace(result, customer=REDACTED, content_hash=REDACTED)
    if type(event) is OrderLine and result.variation:
        event = result = replace(result, sku=result.variation)
    for name, convert in _CONVERTERS[type(event)]:
        stored = getattr(event, name)
        public = tuple(map(convert, stored)) if type(stored) is tuple else convert(stored)
        if public != stored:
            result = replace(result, **{name: public})
    return result  # type: ignore[no-any-return]


def _redact(text: str) -> str:
    return text and REDACTED


def _redact_unencrypted(value: Note) -> Note:
    if isinstance(value, str):
        return _redact(value)
    return value if value.owner else Sealed(owner="", text=REDACTED)


_Converter = Callable[[Any], Any]
_BY_FIELD_NAME: dict[str, _Converter] = {
    **dict.fromkeys(("order_id", "fulfillment_id", "capture_id", "stood_down", "sku"), decode_id),
    **dict.fromkeys(("paid_order_id", "replacement_id", "variation", "reservation"), decode_id),
    **dict.fromkeys(("token", "payment_token"), _redact),
    **dict.fromkeys(("person", "note", "paid_by_note"), _redact_unencrypted),
}


class _ConverterCache(dict[Any, list[tuple[str, _Converter]]]):
    """The fields of each type that may need conversion, so that a replay does not inspect the others."""

    def __missing__(self, kind: object) -> list[tuple[str, _Converter]]:
        self[kind] = converters = [
            (field.name, _BY_FIELD_NAME.get(field.name, public_event))
            for field in (fields(kind) if isinstance(kind, type) and issubclass(kind, Struct) else ())
            if field.name in _BY_FIELD_NAME or self._has_fields(field.type)
        ]
        return converters

    def _has_fields(self, annotation: object) -> bool:
        return bool(self[annotation]) or any(map(self._has_fields, get_args(annotation)))


_CONVERTERS = _ConverterCache()
