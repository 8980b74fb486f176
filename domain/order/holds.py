"""Rules for the names of holds, and for which hold a release ends.

A name that the holder chose starts with a lowercase letter. An unnamed hold is identified by its reason (`OTHER`), and
a further unnamed hold with that reason also by its ordinal (`OTHER-2`).
"""

import re

from msgspec import Struct

from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import HoldReason
from orderwright.domain.order.state import Hold, Order

NAME_FORMAT = "1 to 40 lowercase letters, digits, hyphens and underscores, starting with a letter"


class RuleHold(Struct, frozen=True, kw_only=True):
    """A hold that the shop's hold rule requests. `name` is empty unless the rule chose one."""

    reason: str
    name: str = ""


def is_valid_name(name: object) -> bool:
    return isinstance(name, str) and re.fullmatch(r"[a-z][a-z0-9_-]{0,39}", name) is not None


def rule_holds(order: Order) -> list[RuleHold]:
    """Return the holds that the shop's hold rule has placed, including released ones."""
    return [_as_requested(hold) for hold in order.all_holds if hold.rule_reason]


def covered_holds(order: Order) -> list[RuleHold]:
    """Return the rule's holds that are active, or were released for the order as it is now or with more units.

    For example, the release of one knife to Switzerland covers neither a second knife nor an address in the US.
    """
    released = [each.hold for each in order.approvals if each.rule_input == order.rule_input()]
    return [_as_requested(hold) for hold in (*order.holds.values(), *released) if hold.rule_reason]


def generated_name(order: Order, reason: HoldReason) -> str:
    """Return the name to store for a new unnamed hold: empty, unless the reason already identifies another hold."""
    return f"{reason}-{order.holds_placed + 1}" if reason in order.holds else ""


def hold_to_release(order: Order, reason: HoldReason | None, name: str) -> Hold | None:
    """Return the hold with this name or, without a name, the only hold with a matching reason.

    Raises `CommandRefused` if the name is unknown or has another reason, or if several holds match. A named hold needs
    its name, so a request without one is refused too, unless it may repeat the release of an unnamed hold.
    Any other request without an active hold returns None.
    """
    if name:
        known = [hold for hold in order.all_holds if hold.name == name]
        if not known:
            active = f"its holds are {', '.join(order.holds)}" if order.holds else "it is not on hold"
            raise CommandRefused(f"the order has no hold named {name}; {active}", field="name", code="not_found")
        if reason not in (None, known[-1].reason):
            raise CommandRefused(f"the hold {name} has the reason {known[-1].reason}, not {reason}", field="reason")
        return order.holds.get(name)
    matching = [hold for hold in order.holds.values() if reason in (None, hold.reason)]
    ever_had_unnamed = any(not hold.is_named for hold in order.all_holds if reason in (None, hold.reason))
    if len(matching) > 1 or (matching and not ever_had_unnamed):
        cause = "a release ends one hold" if len(matching) > 1 else "a named hold is released only by its name"
        names = ", ".join(hold.name for hold in matching)
        raise CommandRefused(f"{cause}; specify one of {names}", field="name", code="hold_required")
    return next((hold for hold in matching if not hold.is_named), None)


def _as_requested(hold: Hold) -> RuleHold:
    return RuleHold(reason=hold.rule_reason, name=hold.name if hold.is_named else "")
