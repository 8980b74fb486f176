"""The physical model with counts, supplier deliveries and transfers, whose commands can crash and are repeated."""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

from orderwright import commands as c
from orderwright.application.reports.period import Period
from orderwright.application.reports.stock import stock_rows
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.values import by_line
from tests.goods.warehouse import SKUS, Box, PhysicalWarehouse
from tests.returns.shop import WAREHOUSES
from tests.support.faulty_stores import AFTER, BEFORE


@dataclass
class Truck:
    """The units of a delivery that have not been unloaded. A transfer has an `origin`."""

    delivery: str
    warehouse: str
    sku: str
    units: int
    origin: str = ""
    parts: int = 0


class SuppliedWarehouse(PhysicalWarehouse):
    """Adds incoming stock to the careless staff of the base model."""

    def __init__(self, seed, *, bundles=False):
        super().__init__(seed, bundles=bundles)
        self.trucks = []

    def actions(self):
        return [*super().actions(), self.expect, self.transfer, self.transfer, self.unload, self.unload, self.give_up]

    def expect(self):
        truck = Truck(f"po{len(self.log)}", *self._shelf(), self.random.randint(1, 6))
        day = self.shop.store.now().date() + timedelta(days=self.random.randint(0, 9))
        self._retry(c.ExpectStock(truck.warehouse, truck.sku, truck.units, delivery=truck.delivery, date=day))
        self.trucks.append(truck)

    def transfer(self):
        (origin, target), sku = self.random.sample(WAREHOUSES, 2), self.random.choice(SKUS)
        truck = Truck(f"t{len(self.log)}", target, sku, self.random.randint(1, 3), origin)
        command = c.TransferStock(origin, sku, truck.units, destination=target, delivery=truck.delivery)
        if self.shelves[origin, sku] >= truck.units and self._retry(command):
            self.shelves[origin, sku] -= truck.units
            self.trucks.append(truck)

    def unload(self):
        """Receive a part of a delivery, all of it, or a supplier's surplus."""
        if truck := self._truck():
            units, truck.parts = self.random.randint(1, truck.units + (not truck.origin)), truck.parts + 1
            self._receive_from(truck, truck.warehouse, units)
            self.shelves[truck.warehouse, truck.sku] += units
            truck.units = max(0, truck.units - units)

    def give_up(self):
        if truck := self._truck():
            lost = self.random.choice([True, False]) if truck.origin else None
            cancel = c.CancelIncomingStock(truck.warehouse, truck.sku, delivery=truck.delivery, lost=lost)
            if not self._retry(cancel) and lost is False:
                truck.parts += 1
                self._receive_from(truck, truck.origin, truck.units)
            self.shelves[truck.origin, truck.sku] += truck.units if lost is False else 0
            truck.units = 0

    def violations(self):
        return super().violations() + self.shop.violations() + self.incoming_violations()

    def incoming_violations(self):
        found, today = [], self.shop.store.now().date()
        period = Period(first=today - timedelta(days=9), last=today, zone=self.shop.store.now().tzinfo)
        report = {(row.warehouse, row.sku): row for row in stock_rows(self.shop.store, period)}
        for (warehouse, sku), row in report.items():
            trucks = [
                truck for truck in self.trucks if (truck.warehouse, truck.sku) == (warehouse, sku) and truck.units
            ]
            stock = self.shop.stock(sku, warehouse)
            if {name: item.outstanding for name, item in stock.incoming.items()} != {
                t.delivery: t.units for t in trucks
            }:
                found.append(f"incoming: {stock.incoming} is recorded, but {trucks} are on their way")
            if (row.closing, row.in_transit) != (stock.on_hand, sum(truck.units for truck in trucks if truck.origin)):
                found.append(f"report: {row}")
        if sum(row.transferred + row.in_transit for row in report.values()):
            found.append(f"report: the transfers of {report} do not add up")
        return found

    def _retry(self, command):
        """Run a command, which may crash before or after its commit, until its outcome is known."""
        key, fault = f"k{len(self.log)}", self.random.choice([BEFORE, AFTER, None])
        self.log.append(f"{command!r}, crash {fault}")
        self.shop.store.faults.queued["transaction"] = [fault]
        with suppress(StoreUnavailable, CommandRefused):
            self.shop.handler.execute(command, actor="staff", key=key)
        self.shop.store.faults.queued.clear()
        self.shop.work()
        try:
            return self.shop.do(command, key=key).status != "no_change"
        except CommandRefused as error:
            self.log[-1] += f" (refused: {error})"
            return False

    def _receive_from(self, truck, warehouse, units):
        """If a count may have found the units of a transfer, do what the refusal says. The rest is then lost."""
        receipt = c.ReceiveStock(warehouse, truck.sku, units, delivery=truck.delivery, part=f"{truck.parts}")
        if not self._retry(receipt):
            self._retry(c.CancelIncomingStock(truck.warehouse, truck.sku, delivery=truck.delivery, lost=True))
            self._retry(receipt)
            truck.units = units

    def _truck(self):
        trucks = [truck for truck in self.trucks if truck.units]
        return self.random.choice(trucks) if trucks else None


class CountingWarehouse(SuppliedWarehouse):
    """Staff record what they pack, but report shipments and counts late, and units go missing or turn up unnoticed.

    `unnoticed` is the part of the recorded stock that no entered count has corrected, so the records must be exact.
    """

    def __init__(self, seed, *, bundles=False):
        super().__init__(seed, bundles=bundles)
        self.unnoticed, self.sheets, self.entered = Counter(), [], {}
        self.corrected, self.mistaken = Counter(), []

    def actions(self):
        supply = [self.receive, self.expect, self.transfer, self.unload, self.give_up, self.misplace, self.misplace]
        return [*supply, self.submit, self.pack, self.pack, self.leave, self.report, self.count, self.count, self.enter]

    def run(self, steps):
        for action in [*[self.receive] * 8, self.submit]:
            action()
        for _ in range(steps):
            self.random.choice(self.actions())()
            self.shop.store.clock.advance(timedelta(seconds=1))
        for box in self.boxes:
            self.leave(box)
            self.report(box)
        while self.sheets:
            self.enter()

    def misplace(self):
        shelf = self._shelf()
        lost = min(self.shelves[shelf], self.random.choice([-1, 1, 2]))
        self.shelves[shelf] -= lost
        self.unnoticed[shelf] += lost
        self.log.append(f"misplace {lost} of {shelf}")

    def pack(self):
        packed = {(box.order_id, box.number) for box in self.boxes}
        for order_id in self.orders:
            for number, parcel in self.shop.view(order_id).fulfillments.items():
                box = Box(order_id, number, parcel.created.warehouse, by_line(parcel.units), parcel.tracking)
                is_there = all(self.shelves[box.warehouse, units.sku] >= units.quantity for units in parcel.units)
                if is_there and (order_id, number) not in packed and self._do(self._packing(box)):
                    self._move(box, -1)
                    self.boxes.append(box)
                    return

    def count(self):
        """Write down a count. Staff can include the packed parcels only if all that have left are reported."""
        shelf, waiting = self._shelf(), [box for box in self.boxes if not box.reported]
        included = not any(box.left for box in waiting) and self.random.random() < 0.5
        line = SKUS.index(shelf[1]) + 1
        units = self.shelves[shelf] + sum(box.lines[line] for box in waiting if included and box.warehouse == shelf[0])
        count = c.CountStock(*shelf, units, at=self.shop.store.now(), packed_included=included, confirm=True)
        self.sheets.append((count, self.unnoticed[shelf]))
        self.log.append(f"write down {count}")

    def enter(self):
        if self.sheets:
            count, unnoticed = self.sheets.pop(self.random.randrange(len(self.sheets)))
            shelf = count.warehouse, count.sku
            is_latest = count.at > self.entered.get(shelf, count.at - timedelta.resolution)
            if self._retry(count) != is_latest:
                self.mistaken.append(f"stock: {count} was wrongly {'refused' if is_latest else 'applied'}")
            if is_latest:
                self.entered[shelf], self.corrected[shelf] = count.at, unnoticed

    def violations(self):
        found = self.mistaken + self.shop.violations() + self.incoming_violations()
        for shelf in [(warehouse, sku) for warehouse in WAREHOUSES for sku in SKUS]:
            recorded, expected = self.shop.stock(*shelf[::-1]).on_hand, self.unnoticed[shelf] - self.corrected[shelf]
            if recorded - self.shelves[shelf] != expected:
                found.append(
                    f"stock: {recorded} of {shelf} recorded, {self.shelves[shelf]} there, {expected} unnoticed"
                )
        return found

    def _packing(self, box):
        return c.PackParcel(box.order_id, parcel=box.number, lines=dict(box.lines))
