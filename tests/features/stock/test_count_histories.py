"""Compare the recorded stock with a model of one physical shelf, in generated histories with counts.

Run `python -m tests.features.stock.test_count_histories 2000` to print the figures for that many histories.
"""

import sys
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime, timedelta
from random import Random

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import ConfirmationRequired
from orderwright.domain.errors import CommandRefused
from tests.kit.shop.shop import Shop

ACTIONS = {"order": 4, "pick": 4, "leave": 3, "report": 2, "arrive": 1, "receive": 2, "misplace": 2, "count": 3}
REGRESSION_SEEDS = (131, 341)  # a count lacks an unreported parcel, and a unit was also lost or found


@dataclass
class Parcel:
    order_id: str
    units: int
    place: str = "shelf"  # then "bench", then "carrier"
    is_scanned: bool = False


@dataclass(frozen=True)
class Sheet:
    """A count as staff wrote it down, and what was true at that time."""

    at: datetime
    quantity: int
    packed_included: bool | None
    found: int  # all finds less all losses so far
    omitted: int  # units that are neither shipped in the records, nor counted, nor added as packed
    unreceived: int  # counted units whose receipt is not recorded yet
    unannounced: int  # those of them that nobody announced
    booked: int  # all recorded receipts less all reported shipments so far
    packed: int  # the units of scanned, unreported parcels, unless the count includes picked units


@dataclass(frozen=True)
class Entry:
    """A count as staff entered it. Without a time, it also lacks what was booked and packed since it was taken."""

    sheet: Sheet
    booked_since: int
    packed_since: int
    excess: int  # by how many units it misleads
    change: int  # how it changed the recorded stock


class History:
    """Staff move cups and report that later. They discard a count that Orderwright questions."""

    def __init__(self, seed, shop):
        self.random = Random(seed)
        self.shop = shop
        self.shelf = 40
        self.found = 0
        self.booked = 0
        self.parcels = []
        self.deliveries = []
        self.sheet = None
        self.last_entry = None
        self.figures = Counter()
        self.log = []

    def play(self):
        """Return by how many units the records are wrong once everything is reported, unless a count is requested."""
        self.shop.fill(cup=self.shelf)
        self.shop.advance(days=2)
        for action in self.random.choices(list(ACTIONS), ACTIONS.values(), k=14):
            self.shop.advance(minutes=10)
            getattr(self, action)()
            if self.sheet and self.random.random() < 0.6:
                self.shop.advance(minutes=1)
                self.enter()
        while self.parcels or self.deliveries:
            for action in (self.pick, self.leave, self.report, self.receive):
                action()
        if self.shop.stock_checks():
            self.figures["requests for a count"] += 1
            return 0
        found_since = self.found - (self.last_entry.sheet.found if self.last_entry else 0)
        return self.shop.stock().on_hand - (self.shelf - found_since)

    def order(self):
        parcel = Parcel(f"o{len(self.log)}", self.random.randint(1, 3))
        line = {"sku": "cup", "name": "Cup", "quantity": parcel.units, "amount": 900}
        self.shop.order(line, order_id=parcel.order_id)
        self.parcels.append(parcel)
        self.log.append(f"order {parcel}")

    def pick(self):
        if parcel := self._parcel_at("shelf"):
            self.shelf -= parcel.units
            parcel.place = "bench"
            parcel.is_scanned = self.random.random() < 0.5
            if parcel.is_scanned:
                self.shop.do(c.PackParcel(parcel.order_id, lines={1: parcel.units}))
            self.log.append(f"pick {parcel}")

    def leave(self):
        if parcel := self._parcel_at("bench"):
            parcel.place = "carrier"
            self.log.append(f"leave {parcel}")

    def report(self):
        if parcel := self._parcel_at("carrier"):
            self.shop.do(c.ShipParcel(parcel.order_id, tracking=f"T-{parcel.order_id}"))
            self.parcels.remove(parcel)
            self.booked -= parcel.units
            self.log.append(f"report {parcel}")

    def arrive(self):
        name = f"PO-{len(self.log)}"
        units = self.random.randint(2, 6)
        is_announced = self.random.random() < 0.5
        if is_announced:
            date = self.shop.store.now().date() + timedelta(days=1)
            self.shop.do(c.ExpectStock("north", "cup", units, delivery=name, date=date))
        self.shelf += units
        self.deliveries.append((name, units, is_announced))
        self.log.append(f"arrive {self.deliveries[-1]}")
        if self.random.random() < 0.5:
            self.receive()

    def receive(self):
        if self.deliveries:
            name, units, _ = self.deliveries.pop()
            self.shop.do(c.ReceiveStock("north", "cup", units, delivery=name))
            self.booked += units
            self.log.append(f"receive {name}")

    def misplace(self):
        units = self.random.choice([-1, -1, 1])
        self.shelf += units
        self.found += units
        self.log.append(f"misplace {units:+}")

    def count(self):
        packed_included = self.random.choice([True, True, False, None])
        picked = [parcel for parcel in self.parcels if parcel.place != "shelf"]
        if packed_included:
            counted = sum(parcel.units for parcel in picked if parcel.place == "bench")
            omitted = sum(parcel.units for parcel in picked if parcel.place == "carrier")
        else:
            counted = 0
            omitted = sum(parcel.units for parcel in picked if not parcel.is_scanned)
        self.sheet = Sheet(
            at=self.shop.store.now(),
            quantity=self.shelf + counted,
            packed_included=packed_included,
            found=self.found,
            omitted=omitted,
            unreceived=sum(units for _, units, _ in self.deliveries),
            unannounced=sum(units for _, units, is_announced in self.deliveries if not is_announced),
            booked=self.booked,
            packed=self._packed(packed_included),
        )
        self.log.append(f"count {self.sheet}")

    def enter(self):
        sheet = self.sheet
        self.sheet = None
        at = self.random.choice([sheet.at, None])
        booked_since = 0 if at else self.booked - sheet.booked
        packed_since = 0 if at else self._packed(sheet.packed_included) - sheet.packed
        excess = sheet.unreceived - sheet.omitted - booked_since + packed_since
        before = self.shop.stock().on_hand
        self.figures["counts"] += 1
        try:
            self.shop.do(c.CountStock("north", "cup", sheet.quantity, at=at, packed_included=sheet.packed_included))
        except ConfirmationRequired:
            self.figures["confirmations"] += 1
            self.figures["confirmations of correct counts"] += excess == 0
            return
        except CommandRefused as refusal:
            if refusal.field != "packed_included":
                raise
            self.figures["refusals"] += 1
            return
        change = self.shop.stock().on_hand - before
        self.last_entry = Entry(sheet, booked_since, packed_since, excess, change)
        self.log.append(f"enter {self.last_entry}")

    def _packed(self, packed_included):
        return 0 if packed_included else sum(parcel.units for parcel in self.parcels if parcel.is_scanned)

    def _parcel_at(self, place):
        return next((parcel for parcel in self.parcels if parcel.place == place), None)


def play(seed):
    with closing(Shop()) as shop:
        history = History(seed, shop)
        return history, history.play()


def known_limit(entry, error):
    """Return the limit that lets this count leave a wrong stock without a question, or an empty string.

    In each case, staff entered a misleading count that looks like a correct count of a real loss or find, or of no
    difference. Orderwright could ask about it only by also asking about that correct count.
    """
    sheet = entry.sheet
    if error != entry.excess:
        return ""
    if sheet.unannounced:
        return "a delivery that is neither announced nor received looks like a find"
    if error * entry.change <= 0:
        return "other differences cancel the movement, so the count does not book it"
    if sheet.packed_included and sheet.omitted and entry.change == -1:
        return "a count that lacks an unreported parcel and is one unit short looks like the loss of a unit"
    if entry.packed_since > 0 or (entry.booked_since > 0 and error < entry.change < 0):
        return "a count without a time preceded a packing scan, or a receipt that exceeds its loss"
    return ""


@pytest.mark.parametrize(
    "seed", [*range(12), *REGRESSION_SEEDS, *(pytest.param(seed, marks=pytest.mark.night) for seed in range(12, 120))]
)
def test_the_stock_matches_the_shelf_unless_staff_are_asked_or_a_known_limit_applies(seed):
    history, error = play(seed)
    assert not error or known_limit(history.last_entry, error), "\n".join(history.log)


def main(histories):
    figures = Counter({"histories": histories, "requests for a count": 0})
    for seed in range(histories):
        history, error = play(seed)
        figures.update(history.figures)
        if error:
            figures["silent errors"] += 1
            figures[f"silent: {known_limit(history.last_entry, error) or 'unexplained'}"] += 1
    print("\n".join(f"{number:6} {name}" for name, number in sorted(figures.items())))  # noqa: T201


if __name__ == "__main__":
    main(int(sys.argv[1]))
