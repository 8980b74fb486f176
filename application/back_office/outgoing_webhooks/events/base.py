"""The declaration of a webhook event type, and the payload parts that several features share."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, get_args, get_type_hints

from msgspec import Struct

from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain.bundles import as_ordered
from orderwright.domain.event import Event
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.values import Units
from orderwright.domain.variations import named_sku


@dataclass(frozen=True, slots=True)
class EventType:
    """A webhook event type.

    `build` receives one of the `sources` and the `OrderView` just after it, the current `Stock` for a stock event,
    or None for a reservation's. For speed, the view covers only the order's main stream and the event's own stream. `build` returns the payload, or
    None to send nothing. The reference documentation is generated from its return annotation.
    """

    name: str
    description: str
    sources: tuple[type[Event], ...]
    build: Callable[[Envelope[Any], Any], Struct | None]


def payload_type(kind: EventType) -> type[Struct]:
    """Return the class of the message's `data`."""
    annotation = get_type_hints(kind.build)["return"]
    payload: type[Struct] = next(iter(get_args(annotation)), annotation)
    return payload


class Line(Struct, frozen=True, omit_defaults=True):
    """Units of one order line. `line` counts from 1, and `line_id` is the shop's own ID, if it submitted one.

    Complete bundles appear as the line that was ordered. Only a single component, such as a returned part, has
    `bundle_line` and `bundle_line_id`, which identify its bundle.
    """

    line: int
    line_id: str | None
    sku: str
    quantity: int
    bundle_line: int | None = None
    bundle_line_id: str | None = None


class OrderPayload(Struct, frozen=True, kw_only=True):
    """The base of all payloads about an order. `MessageBuilder` sets `original_order_id` for a replacement order."""

    order_id: str
    original_order_id: str | None = None


class ActorPayload(OrderPayload, frozen=True, kw_only=True):
    """The base of the payloads of `order.*` and `payment.*`. `MessageBuilder` sets `actor`."""

    actor: str = ""


def payload_lines(units: Sequence[Units], view: OrderView) -> list[Line]:
    lines, result = view.order.placed.lines_by_number() if view.order.placed else {}, []
    for unit in as_ordered(view.order.placed.bundles if view.order.placed else (), units):
        line = lines[unit.line]
        bundle_id = lines[line.bundle].line_id if line.bundle in lines else ""
        result.append(
            Line(
                unit.line,
                line.line_id or None,
                decode_id(named_sku(line)),
                unit.quantity,
                line.bundle or None,
                bundle_id or None,
            )
        )
    return result
