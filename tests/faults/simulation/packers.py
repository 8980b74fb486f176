"""Simulated warehouse staff who ship parcels manually and report them afterwards, sometimes late or twice.

An order can be held or cancelled after its parcel has shipped but before the report arrives.
"""

from random import Random
from typing import TYPE_CHECKING

from orderwright.application.back_office.shipping.commands import ReportShortPick, ShipParcel

if TYPE_CHECKING:
    from tests.faults.simulation.order_model import Parcel
    from tests.faults.simulation.world import World

PACKER = "joe"


class Packers:
    """Ships parcels in scenarios where `sender` is "person"."""

    def __init__(self, world: "World", rng: Random) -> None:
        self._world = world
        self._rng = rng
        self._sent: dict[str, str] = {}  # parcel -> the tracking number with which it left

    def process_pending(self) -> None:
        """Ship parcels from the pick list, and report again any shipment that is not yet recorded."""
        for order_id, name, parcel in self._parcels():
            if name in self._sent:
                if not parcel.is_shipped():
                    self._report_shipment(order_id, name, [])
            elif parcel.state == "picking" and self._rng.random() < 0.8:
                self._send(order_id, name, parcel)

    def report_short_pick(self, order_id: str) -> None:
        """Report one unit of a random line as missing."""
        for parcel_order_id, name, parcel in self._parcels():
            if parcel_order_id == order_id and parcel.state == "picking" and name not in self._sent:
                report = ReportShortPick(
                    order_id, parcel=_number(name), lines=[(self._rng.randint(1, 3), 1)], confirm=True
                )
                self._world.users.execute(f"reports a short pick for {name}", report, PACKER)

    def _parcels(self) -> list[tuple[str, str, "Parcel"]]:
        if self._world.scenario.sender != "person":
            return []
        orders = self._world.oracle.orders
        return [
            (order_id, name, parcel)
            for order_id, order in orders.items()
            for name, parcel in order.parcels.items()
            if not parcel.own_service
        ]

    def _send(self, order_id: str, name: str, parcel: "Parcel") -> None:
        """Ship a parcel with its own label or a new one. Sometimes ship only a part, leaving the rest for later."""
        self._sent[name] = self._world.services.own_label(name) if self._rng.random() < 0.2 else parcel.tracking
        self._world.services.hand_over(self._sent[name])
        lines = [(self._rng.randint(1, 3), 1)] if self._rng.random() < 0.2 else []
        self._report_shipment(order_id, name, lines)
        if lines:
            self._report_shipment(order_id, name, [])  # the reported line may not be in this parcel

    def _report_shipment(self, order_id: str, name: str, lines: list[tuple[int, int]]) -> None:
        tracking = self._sent[name]
        report = ShipParcel(order_id, parcel=_number(name), tracking=tracking, carrier="van", lines=lines or None)
        delay_s = self._rng.choice([0.0, 0.0, 1.0, 10.0])
        send_report = lambda: self._world.users.execute(f"has sent {name}", report, PACKER)  # noqa: E731
        self._world.scheduler.after(delay_s, "users", "", send_report)


def _number(name: str) -> int:
    return int(name.rpartition("+")[2])
