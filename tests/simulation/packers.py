"""People who are the warehouse: they send what is on the list and say so afterwards, perhaps late, perhaps twice.

A parcel leaves by their hands first. Until they have told, its order may be held or cancelled, and it is gone all the same.
"""

from random import Random
from typing import TYPE_CHECKING

from orderwright.application.commands.parcels import ReportShortPick, ShipParcel

if TYPE_CHECKING:
    from tests.simulation.ledger import Parcel
    from tests.simulation.world import World

JOE = "joe"


class Packers:
    """They work where `sender` is a person."""

    def __init__(self, world: "World", chance: Random) -> None:
        self._world = world
        self._chance = chance
        self._sent: dict[str, str] = {}  # parcel -> its own tracking number, if it has one

    def go_through(self) -> None:
        """Send what is on the list; say again what left and is not known yet."""
        for order_id, name, parcel in self._parcels():
            if name in self._sent:
                if not parcel.is_gone():
                    self._tell(order_id, name, [])
            elif parcel.state == "picking" and self._chance.random() < 0.8:
                self._send(order_id, name, parcel)

    def miss(self, order_id: str) -> None:
        """One unit of some line is not on the shelf."""
        for some_order, name, parcel in self._parcels():
            if some_order == order_id and parcel.state == "picking" and name not in self._sent:
                report = ReportShortPick(order_id, parcel=_number(name), lines=[(self._chance.randint(1, 3), 1)])
                self._world.people.execute(f"misses something for {name}", report, JOE)

    def _parcels(self) -> list[tuple[str, str, "Parcel"]]:
        if self._world.shape.sender != "person":
            return []
        orders = self._world.oracle.orders
        return [(order_id, name, one) for order_id, order in orders.items() for name, one in order.parcels.items()]

    def _send(self, order_id: str, name: str, parcel: "Parcel") -> None:
        """Under the number of its label or another one; sometimes only a part, and the rest follows."""
        tracking = self._sent[name] = self._world.outside.own_label(name) if self._chance.random() < 0.2 else ""
        self._world.outside.take(tracking or parcel.tracking)
        lines = [(self._chance.randint(1, 3), 1)] if self._chance.random() < 0.2 else []
        self._tell(order_id, name, lines)
        if lines:
            self._tell(order_id, name, [])  # what he named may not have been in the parcel

    def _tell(self, order_id: str, name: str, lines: list[tuple[int, int]]) -> None:
        tracking = self._sent[name]
        report = ShipParcel(order_id, parcel=_number(name), tracking=tracking, carrier="van", lines=lines or None)
        later = self._chance.choice([0.0, 0.0, 1.0, 10.0])
        tell = lambda: self._world.people.execute(f"has sent {name}", report, JOE)  # noqa: E731
        self._world.agenda.after(later, "people", "", tell)


def _number(name: str) -> int:
    return int(name.rpartition("+")[2])
