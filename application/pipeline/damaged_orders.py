"""The failure of one order, which must neither stop a read of other orders nor go unnoticed.

An order is damaged if one of its events cannot be decoded or folded, or if its customer's key cannot be unwrapped.

A read raises `DamagedOrder` unless its caller can do without the order, as a list or a total can. Such a caller passes
the failure to `omit`. Each dashboard request, API list and CLI command runs within `collect_omitted`, and then tells
its user which orders the result lacks. Anywhere else, nobody would be told, so `omit` raises the failure.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from orderwright.domain.errors import DamagedKey, Poison
from orderwright.domain.id_encoding import decode_id, encode_id

_omitted = ContextVar[dict[str, "DamagedOrder"] | None]("omitted", default=None)


class DamagedOrder(Poison):
    """An order cannot be read. `order_id` is encoded, and `position` is that of an undecodable event, or None."""

    def __init__(self, order_id: str, cause: str, *, position: int | None = None) -> None:
        self.order_id = order_id
        self.cause = cause
        self.position = position
        event = "" if position is None else f" (event at position {position})"
        super().__init__(f"order {decode_id(order_id)} cannot be read{event}: {cause}")


class IncompleteRead(DamagedOrder):
    """A read of the store met undecodable events of orders. It names the first.

    `failures` has one entry for each such event, and `events` has the `RecordedEvent` of each other one.
    """

    def __init__(self, failures: Sequence[DamagedOrder], events: Sequence[Any]) -> None:
        super().__init__(failures[0].order_id, failures[0].cause, position=failures[0].position)
        self.failures = failures
        self.events = events


@contextmanager
def collect_omitted(*, is_allowed: bool = True) -> Iterator[Mapping[str, DamagedOrder]]:
    """Let the reads of the block omit damaged orders, and collect those by encoded ID. The caller must name them.

    A caller that could not, such as a long-running process, turns `is_allowed` off.
    """
    omitted: dict[str, DamagedOrder] = {}
    token = _omitted.set(omitted if is_allowed else None)
    try:
        yield omitted
    finally:
        _omitted.reset(token)


def omitted_orders() -> Mapping[str, DamagedOrder]:
    """Return what the innermost `collect_omitted` has collected so far."""
    return _omitted.get() or {}


def fail(failure: DamagedOrder) -> None:
    """Raise the failure. A caller that cannot do without the order uses this instead of `omit`."""
    raise failure


def omit(failure: DamagedOrder) -> None:
    """Record that the current result lacks an order. Raises the failure outside `collect_omitted`."""
    omitted = _omitted.get()
    if omitted is None:
        raise failure
    omitted.setdefault(failure.order_id, failure)


def omit_set_aside(find_orders: Callable[[], Iterable[str]]) -> None:
    """Record the orders that a read model lacks or shows outdated. Outside `collect_omitted`, do not look for them."""
    for order_id in find_orders() if _omitted.get() is not None else ():
        omit(DamagedOrder(order_id, "it is damaged, so the lists have set it aside; see its needs-attention item"))


@contextmanager
def omitting_damaged_key(order_id: str) -> Iterator[None]:
    """Leave the block and omit the order if its personal data cannot be decrypted."""
    try:
        yield
    except DamagedKey as error:
        omit(DamagedOrder(order_id, str(error)))


@contextmanager
def naming_order(shop_order_id: object) -> Iterator[None]:
    """Report a damaged key as the failure of the order that the block concerns, if the argument is an order's ID."""
    try:
        yield
    except DamagedKey as error:
        if isinstance(shop_order_id, str) and shop_order_id:
            raise DamagedOrder(encode_id(shop_order_id), str(error)) from None
        raise
