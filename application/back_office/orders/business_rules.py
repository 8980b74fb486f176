"""Run the user-defined functions that put an order on hold or choose the warehouses that may ship the order.

If such a function fails or returns an invalid result, the job goes to the dead-letter queue and the order waits for an
operator. If the worker ignored the failure, the shop could ship an order that the function was meant to stop.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from inspect import iscoroutinefunction, signature
from reprlib import repr as short_repr

from orderwright.application.pipeline.feed.envelope import public_event
from orderwright.application.support.import_errors import describe_import_error
from orderwright.application.support.user_calls.calls import call_user_code
from orderwright.application.support.user_calls.failures import type_and_location
from orderwright.application.support.user_code import import_object
from orderwright.domain.errors import Misconfigured, Poison
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.order import Order
from orderwright.domain.order.holds import NAME_FORMAT, RuleHold, is_valid_name
from orderwright.domain.outside_text import quote
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.public_model import PublicModel
from orderwright.domain.values import OrderLine

MAX_REASON_LENGTH = 200
MAX_REASONS = 100
_PARAMETERS = {"hold_rule": ("order",), "warehouse_rule": ("order", "warehouses")}


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleOrder(PublicModel):
    """An order as a business rule receives it. It contains no personal data.

    Attributes:
        lines: The lines as ordered, except those that were cancelled completely. A bundle appears as its components,
            whose `bundle` is the `number` of one of `bundles`.
        total: The total as ordered, in minor units.
        country: The current destination country.
        service: The shipping method: `standard`, `express` or `pick-up`.
        placed_at: When Orderwright accepted the order.
        bundles: The lines that name a bundle.
    """

    order_id: str
    lines: tuple[OrderLine, ...]
    total: int
    currency: str
    country: str
    placed_at: datetime
    service: str = "standard"
    channel: str = ""
    tags: tuple[str, ...] = ()
    bundles: tuple[OrderLine, ...] = ()


@dataclass(frozen=True, slots=True)
class HoldRule:
    """Returns every hold that the rule requests for an order, whatever holds the order has had. It changes nothing.

    Only processes that call the rule import it. Raises `Poison` if the rule fails or its result is invalid.
    """

    path: str

    def __call__(self, order: Order) -> list[RuleHold]:
        result = _call("hold_rule", self.path, order)
        if result is None:
            return []
        if isinstance(result, Mapping):
            if not all(map(is_valid_name, result)):
                raise Poison(f"hold_rule {self.path} returned {short_repr(result)}; a name must be {NAME_FORMAT}")
            pairs = list(result.items())
        else:
            pairs = [("", reason) for reason in (result if isinstance(result, list | tuple) else [result])]
        if len(pairs) > MAX_REASONS or not all(_is_reason(reason) for _, reason in pairs):
            raise Poison(
                f"hold_rule {self.path} returned {short_repr(result)}; return None, a reason (one line of 1 to "
                f"{MAX_REASON_LENGTH} characters), or up to {MAX_REASONS} reasons in a list or in a dict by name"
            )
        return list(dict.fromkeys(RuleHold(name=name, reason=reason.strip()) for name, reason in pairs))


@dataclass(frozen=True, slots=True)
class WarehouseRule:
    """Returns the warehouses that may ship an order, most preferred first."""

    path: str

    def __call__(self, order: Order, warehouses: Sequence[Warehouse]) -> list[Warehouse]:
        by_id = {warehouse.id: warehouse for warehouse in warehouses}
        ids = _call("warehouse_rule", self.path, order, list(by_id))
        if isinstance(ids, list | tuple) and ids and all(isinstance(item, str) and item in by_id for item in ids):
            return [by_id[item] for item in dict.fromkeys(ids)]
        raise Poison(
            f"warehouse_rule {self.path} returned {short_repr(ids)}; return a list of one or more of {', '.join(by_id)}"
        )


def check_rule(setting: str, path: str) -> None:
    """Raise `Misconfigured` unless the rule can be imported and has the right parameters."""
    parameters = _PARAMETERS[setting]
    try:
        function = import_object(path)
        signature(function).bind(*parameters)
    except Exception as error:  # third-party code can raise anything
        problem = describe_import_error(error)
        raise Misconfigured(f"{setting}: cannot call {path}({', '.join(parameters)}): {problem}") from error
    if iscoroutinefunction(function):
        raise Misconfigured(f"{setting}: {path} is an async function; use a regular function")


def _is_reason(text: object) -> bool:
    return isinstance(text, str) and bool(text.strip()) and text.isprintable() and len(text) <= MAX_REASON_LENGTH


def _call(setting: str, path: str, order: Order, *arguments: object) -> object:
    rule_order = _rule_order(order)
    try:
        call = partial(import_object(path), rule_order, *arguments)
        return call_user_code(call, name=f"{setting} {path}", order_id=encode_id(rule_order.order_id))
    except Exception as error:
        raise Poison(f"{setting} {path} raised {type_and_location(error)}: {quote(str(error))}") from error


def _rule_order(order: Order) -> RuleOrder:
    placed = order.placed
    assert placed is not None  # noqa: S101 - only placed orders have jobs
    active = {units.line for units in order.to_plan()}
    active |= {units.line for assignment in order.assignments for units in assignment.units}
    return RuleOrder(
        order_id=decode_id(placed.order_id),
        lines=tuple(public_event(line) for line in placed.lines if line.number in active),
        total=placed.total.amount,
        currency=placed.total.currency,
        country=placed.country,
        placed_at=placed.placed_at,
        service=placed.service.value,
        channel=placed.channel,
        tags=placed.tags,
        bundles=tuple(public_event(b.line) for b in placed.bundles if b.first in active),
    )
