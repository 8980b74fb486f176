"""A model of a warehouse service that ships in several boxes, for the goods model and the simulation.

The harness decides when something happens to a pick. `WarehouseService.picks` records what really happened, and the
oracles take their expected values from there. A poll may get any earlier state of its pick, so reports arrive late,
repeatedly and out of order. The response to a cancellation is always current, as the adapter interface requires.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from random import Random
from typing import Any

from msgspec.structs import replace

from orderwright.adapters import PickStatus, ShippedBox, Units

Piece = tuple[Units, ...]
"""Units that the warehouse never puts into different boxes."""

CARRIER = "van"
REASONS = ("incorrect_address", "damaged_goods", "")
STALE_SHARE = 0.3


@dataclass
class Pick:
    """An accepted request. `status` is that of `PickStatus`, or `cancelled`. `reports` has each state, oldest first."""

    request: Any
    reference: str
    rest: list[Piece]
    names_lines: bool
    can_cancel: bool
    status: str = "picking"
    has_label: bool = False
    boxes: tuple[ShippedBox, ...] = ()
    missing: tuple[Units, ...] = ()
    reports: list[PickStatus] = field(default_factory=list)

    @property
    def order_id(self) -> str:
        return self.request.fulfillment_id.partition("+")[0]

    def is_open(self) -> bool:
        return self.status in {"picking", "on_hold"}


class WarehouseService:
    """`dispatch` gives a box to the carrier and returns its tracking number. Its flag selects the purchased label."""

    def __init__(
        self, random: Random, now: Callable[[], datetime], dispatch: Callable[[Pick, tuple[Units, ...], bool], str]
    ) -> None:
        self.picks: dict[str, Pick] = {}
        self.sent: dict[str, tuple[Pick, ShippedBox]] = {}  # by tracking number
        self.is_current = False
        self._random = random
        self._now = now
        self._dispatch = dispatch

    def accept(self, request: Any, reference: str, bundles: Sequence[Piece] = ()) -> Pick:
        """Accept a request. Each of the `bundles` leaves in one box, and only line numbers can show that."""
        singles = Counter({(units.line, units.sku): units.quantity for units in request.units})
        singles -= Counter(_by_line_and_sku(units for bundle in bundles for units in bundle))
        pieces = [(Units(line=line, sku=sku, quantity=1),) for line, sku in singles.elements()]
        pick = Pick(
            request,
            reference,
            rest=[*bundles, *pieces],
            names_lines=self._random.random() < 0.5 or bool(bundles),
            can_cancel=self._random.random() < 0.8,
            has_label=not request.buy_label,
        )
        self._random.shuffle(pick.rest)
        self.picks[reference] = pick
        self._change(pick, "picking")
        return pick

    def open_picks(self) -> list[Pick]:
        return [pick for pick in self.picks.values() if pick.is_open()]

    def send_box(self, pick: Pick, *, is_last: bool = False) -> None:
        """Ship a part of the rest, or all of it. That also ends a hold."""
        count = len(pick.rest) if is_last else self._random.randint(1, max(1, len(pick.rest) - 1))
        contents = [units for piece in pick.rest[:count] for units in piece]
        del pick.rest[:count]
        uses_label = pick.has_label and self._random.random() < 0.5
        pick.has_label &= not uses_label
        tracking = self._dispatch(pick, _merged(contents), uses_label)
        box = ShippedBox(id=f"b{len(pick.boxes) + 1}", units=_reported(pick, contents), at=self._now())
        if not uses_label:
            box = replace(box, tracking=tracking, carrier=CARRIER)
        elif self._random.random() < 0.5:
            box = replace(box, tracking=tracking)
        pick.boxes += (box,)
        self.sent[tracking] = pick, box
        self._change(pick, "picking" if pick.rest else "shipped")

    def run_short(self, pick: Pick) -> None:
        """End the request, because one unit of the rest is not on the shelf."""
        pick.missing = _reported(pick, [replace(self._random.choice(pick.rest[0]), quantity=1)])
        self._change(pick, "short")

    def stop(self, pick: Pick, status: str) -> None:
        """Reject the rest (`rejected`), or wait for the shop (`on_hold`)."""
        self._change(pick, status, self._random.choice(REASONS))

    def cancel(self, pick: Pick) -> bool:
        """Return whether the rest is cancelled. A box may leave just before the cancellation arrives."""
        if pick.status == "picking" and self._random.random() < 0.4:
            self.send_box(pick)
        if pick.status == "shipped" or (pick.status == "picking" and not pick.can_cancel):
            return False
        pick.status = "cancelled"
        return True

    def report(self, pick: Pick) -> PickStatus:
        """Answer a poll. With `is_current`, the answer is never an earlier state."""
        is_stale = not self.is_current and self._random.random() < STALE_SHARE
        return self._random.choice(pick.reports) if is_stale else pick.reports[-1]

    def _change(self, pick: Pick, status: Any, reason: str = "") -> None:
        pick.status = status
        report = PickStatus(status=status, at=self._now(), boxes=pick.boxes, missing=pick.missing, reason=reason)
        pick.reports.append(report)


def goods_of(units: Iterable[Units]) -> Counter[str]:
    return sum((Counter({item.sku: item.quantity}) for item in units), Counter[str]())


def has_contents(box: ShippedBox, recorded: Iterable[Units]) -> bool:
    """Return whether these are the box's units. The lines count only if the warehouse has named them."""
    if not all(units.line for units in box.units):
        recorded = [replace(units, line=0) for units in recorded]
    return _by_line_and_sku(recorded) == _by_line_and_sku(box.units)


def _reported(pick: Pick, contents: Iterable[Units]) -> tuple[Units, ...]:
    return _merged(contents if pick.names_lines else (replace(units, line=0) for units in contents))


def _merged(contents: Iterable[Units]) -> tuple[Units, ...]:
    totals = sorted(_by_line_and_sku(contents).items())
    return tuple(Units(line=line, sku=sku, quantity=quantity) for (line, sku), quantity in totals)


def _by_line_and_sku(contents: Iterable[Units]) -> Counter[tuple[int, str]]:
    return sum((Counter({(units.line, units.sku): units.quantity}) for units in contents), Counter())
