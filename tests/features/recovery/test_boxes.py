"""After a restore, the check records the boxes that a warehouse service lists.

Each history runs once. The database then returns to each of its commits in turn, while the providers keep their state.
"""

from collections import Counter
from contextlib import closing
from copy import deepcopy
from dataclasses import dataclass, field, replace
from datetime import timedelta

import pytest
from msgspec import structs

from orderwright.commands import CancelOrder, ReleaseOrder
from orderwright.domain import outside
from orderwright.domain.values import OrderLine, Units
from tests.kit.orders import POT
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop
from tests.kit.shop.warehouses import LOGISTICS

OWN_LABELS = LOGISTICS | {"buys_labels": True}
SECOND = {"id": "supplier", "service": "https://supplier.example", "buys_labels": True}
CUPS = OrderLine(number=1, sku="cup", quantity=3, amount=3000)
PRICES = {"cup": 1000, "pot": 3000}
SHIPPING = 499
SOON = timedelta(minutes=5)
"""After this time, the providers still know every key, so a different email with a used key would fail."""


def by_sku(units):
    return Counter(item.sku for item in units for _ in range(item.quantity))


@dataclass
class Pick:
    request: outside.PickParcel
    status: str = "picking"
    boxes: tuple = ()
    missing: tuple = ()

    def rest(self):
        return by_sku(self.request.units) - sum((by_sku(box.units) for box in self.boxes), Counter())


@dataclass
class Warehouse:
    """Accepts every request, and ships what the test tells it to."""

    clock: object
    picks: dict = field(default_factory=dict)
    answers: dict = field(default_factory=dict)

    def pick(self, request):
        self.picks.setdefault(request.key, Pick(request))
        return self.answers.setdefault(request.key, outside.PickAccepted(reference=request.key))

    def follow(self, request):
        pick = self.picks[request.reference]
        status = "rejected" if pick.status == "cancelled" else pick.status
        return outside.PickStatus(status=status, at=self.clock(), boxes=pick.boxes, missing=pick.missing)

    def stand_down(self, request):
        pick = self.picks[request.reference]
        if pick.status == "shipped":
            return self.answers.setdefault(request.key, outside.Refused(code="too_late"))
        pick.status = "cancelled"
        return self.answers.setdefault(
            request.key, outside.PickStoodDown(reference=request.reference, boxes=pick.boxes)
        )

    def inquire(self, request):
        return self.answers.get(request.key)

    def open_picks(self):
        return [pick for pick in self.picks.values() if pick.status == "picking"]

    def boxes(self):
        return [box for pick in self.picks.values() for box in pick.boxes]


class History:
    """The order `o1`, with three cups and a pot."""

    def __init__(self, shop, entries, *, pot_at="logistics", lines=(CUPS, POT), stripe=""):
        self.shop = shop
        self.warehouses = {entry["id"]: Warehouse(shop.clock) for entry in entries}
        shop.configure(*entries)
        shop.use(replace(shop.router, own_warehouses=self.warehouses))
        shop.receive("cup", 10, "logistics")
        if pot_at:
            shop.receive("pot", 10, pot_at)
        payment = {}
        if stripe:
            shop._connect_stripe()
            shop.restart(sync_payments=True, paid_before=STRIPE.paid_before)
            payment["payment_token"] = shop.token(stripe, 6499)
        shop.place_lines("o1", *lines, **payment)
        shop.work()
        self.first_position = shop.store.read_orders(["o1"])[0].position

    def open_picks(self):
        return [pick for warehouse in self.warehouses.values() for pick in warehouse.open_picks()]

    def boxes(self):
        return [box for warehouse in self.warehouses.values() for box in warehouse.boxes()]

    def send(self, *, poll=True, with_label=False, **quantities):
        pick = next(pick for pick in self.open_picks() if Counter(quantities) <= pick.rest())
        units = tuple(Units(line=0, sku=sku, quantity=quantity) for sku, quantity in quantities.items())
        tracking = "" if with_label else f"T{len(self.boxes()) + 1}"
        pick.boxes += (outside.ShippedBox(id=str(len(pick.boxes)), units=units, tracking=tracking),)
        if not pick.rest():
            pick.status = "shipped"
        if poll:
            self.poll()

    def stop(self, status, missing=()):
        [pick] = self.open_picks()
        pick.status, pick.missing = status, missing
        self.poll()

    def poll(self):
        self.shop.advance(minutes=11)

    def repeat_lost_release(self):
        if self.shop.holds() == ["OTHER"]:  # the backup has the warehouse's hold, but not its release
            self.shop.release()

    def finish(self):
        for pick in self.open_picks():
            self.send(**pick.rest())

    def restores(self, how):
        """Yield after each restore, when the workers are idle."""
        shop = self.shop
        store, now, state = (
            shop.store,
            shop.clock.now,
            deepcopy([(w.picks, w.answers) for w in self.warehouses.values()]),
        )
        for position in [p for p in shop.commit_positions() if p >= self.first_position]:
            shop.store = store
            for warehouse, (picks, answers) in zip(self.warehouses.values(), deepcopy(state), strict=True):
                warehouse.picks, warehouse.answers = picks, answers
            with shop.unchanged_services():
                shop.clock.now = now
                shop.restore((position, now - timedelta(hours=3)), after=SOON)
                print("restored to", position, shop.event_types("o1")[-1])  # noqa: T201 - for a failure's report
                if how == "recover":
                    shop.recover()
                shop.work()
                self.poll()
                yield

    def assert_settled(self, *, left, items=()):
        """Assert that the records, the money, the stock and the emails match the boxes, which contain `left`."""
        shop, boxes = self.shop, self.boxes()
        assert sum((by_sku(box.units) for box in boxes), Counter()) == left
        labels = {pick.request.tracking for w in self.warehouses.values() for pick in w.picks.values()}
        shipped = [parcel for parcel in shop.view("o1").fulfillments.values() if parcel.handed_over]
        recorded = [("" if p.tracking in labels else p.tracking, sorted(by_sku(p.units).items())) for p in shipped]
        assert sorted(recorded) == sorted((box.tracking, sorted(by_sku(box.units).items())) for box in boxes)
        assert sum(shop.amounts("captures")) == SHIPPING + sum(PRICES[sku] * count for sku, count in left.items())
        assert (shop.amounts("refunds"), shop.repeated_keys(), shop.differences()) == ([], [], [])
        assert shop.stock("cup", "logistics").on_hand == 10 - left["cup"]
        emails = " ".join(row["facts"] for row in shop.ledger("mails"))
        assert all(f'"{parcel.tracking}"' in emails for parcel in shipped)
        assert (shop.holds(), shop.items()) == ([], list(items))
        assert [job for job in shop.store.runs() if job.state == "dead"] == []
        assert self.open_picks() == []


@pytest.fixture
def start():
    with closing(Shop.with_warehouses(OWN_LABELS)) as shop:
        yield lambda *entries, **options: History(shop, entries or [OWN_LABELS], **options)


@pytest.fixture(params=["recover", pytest.param("new timeline", marks=pytest.mark.night)])
def how(request):
    return request.param


pytestmark = pytest.mark.slow
EVERYTHING = Counter(cup=3, pot=1)


def one_box(history):
    history.send(cup=3, pot=1)


def four_boxes(history):
    for sku in ("cup", "cup", "pot", "cup"):
        history.send(**{sku: 1})


def rest_is_open(history):
    history.send(cup=2)


def boxes_are_not_polled(history):
    history.send(cup=1)
    history.send(pot=1, poll=False)
    history.send(cup=2, poll=False)


def second_pick_after(status):
    def run(history):
        history.send(cup=1)
        history.stop(status)
        history.shop.release()
        history.send(pot=1)
        history.send(cup=2)

    return pytest.param(run, id=f"second_pick_after_{status}")


@pytest.mark.parametrize("entry", [OWN_LABELS, LOGISTICS], ids=["own labels", "purchased label"])
@pytest.mark.parametrize(
    "run", [one_box, four_boxes, rest_is_open, boxes_are_not_polled, *map(second_pick_after, ["rejected", "on_hold"])]
)
def test_the_order_finishes_without_a_person(start, how, run, entry):
    history = start(entry)
    run(history)
    for _ in history.restores(how):
        history.repeat_lost_release()
        history.finish()
        history.assert_settled(left=EVERYTHING)
        assert Counter(row["template"] for row in history.shop.ledger("mails"))["parcel_shipped"] == len(
            history.boxes()
        )


@pytest.mark.parametrize("payment", ["saved card", "checkout", "prepaid"])
def test_stripe_charges_each_box_once_although_it_reports_only_the_last_key(start, how, payment):
    history = start(stripe=payment)
    four_boxes(history)
    shop = history.shop
    charged = shop.at_stripe()
    for _ in history.restores(how):
        assert sorted(parcel.tracking for parcel in shop.view("o1").fulfillments.values()) == ["T1", "T2", "T3", "T4"]
        assert (shop.at_stripe(), sum(charged[0]), shop.holds(), shop.items()) == (charged, 6499, [], [])
        assert (history.open_picks(), [job for job in shop.store.runs() if job.state == "dead"]) == ([], [])


def test_a_box_keeps_the_purchased_label_when_a_second_pick_gets_another(start, how):
    history = start(LOGISTICS)
    history.send(cup=1, with_label=True)
    history.stop("rejected")
    history.shop.release()
    history.send(cup=2, pot=1)
    label = history.shop.view("o1").fulfillments[2].tracking
    for _ in history.restores(how):
        history.repeat_lost_release()
        history.assert_settled(left=EVERYTHING)
        assert history.shop.view("o1").fulfillments[2].tracking == label


def test_the_boxes_of_two_warehouses_may_exchange_their_numbers(start, how):
    history = start(OWN_LABELS, SECOND, pot_at="supplier", lines=(CUPS, structs.replace(POT, quantity=2, amount=6000)))
    for sku in ("pot", "cup", "cup", "pot", "cup"):
        history.send(**{sku: 1})
    for _ in history.restores(how):
        history.assert_settled(left=Counter(cup=3, pot=2))


def test_a_box_is_not_mistaken_for_a_lost_parcel_with_the_same_number(start):
    history = start(pot_at=None)
    shop = history.shop
    backup = shop.back_up()
    shop.fill("logistics", pot=1)  # the restore loses this delivery, and parcel 2, which the warehouse is picking

    shop.restore(backup, after=SOON)
    history.send(cup=1, poll=False)
    shop.work()
    history.poll()
    shop.fill("logistics", pot=1)
    shop.release()

    assert shop.view("o1").fulfillments[2].tracking == "T1"
    assert (shop.holds(), [pick.rest() for pick in history.open_picks()]) == (["RECOVERY"], [{"pot": 1}])


def test_a_rejection_holds_the_order_again(start, how):
    history = start()
    history.send(cup=2)
    history.stop("rejected")
    for _ in history.restores(how):
        assert history.shop.holds() == ["OTHER"]
        history.shop.release()
        history.finish()
        history.assert_settled(left=EVERYTHING)


def test_a_short_pick_sends_the_missing_units_from_another_warehouse(start, how):
    history = start(OWN_LABELS, SECOND)
    history.shop.receive("pot", 10, "supplier")
    history.first_position = history.shop.store.head()
    history.send(cup=1)
    history.stop("short", missing=(Units(line=0, sku="pot", quantity=1),))
    history.send(cup=1)
    history.finish()
    items = history.shop.items()
    for _ in history.restores(how):
        history.assert_settled(left=EVERYTHING, items=items)


@pytest.mark.parametrize("lines", [None, {1: 1}], ids=["everything", "one cup"])
def test_a_lost_cancellation_is_repeated_by_staff_and_charges_each_box_once(start, how, lines):
    history = start()
    history.send(cup=1)
    history.send(pot=1, poll=False)
    history.shop.do(CancelOrder("o1", lines=lines))
    history.finish()
    for _ in history.restores(how):
        shop = history.shop
        if not shop.view("o1").order.cancelled:
            assert (shop.holds(), history.open_picks()) == (["RECOVERY"], [])
            shop.do(CancelOrder("o1", lines=lines))
        if shop.holds():
            shop.do(ReleaseOrder("o1"))
        history.assert_settled(left=Counter(cup=2 if lines else 1, pot=1))


def test_an_open_second_pick_holds_the_order_because_it_may_have_changed(start, how):
    history = start()
    history.send(cup=1)
    history.stop("rejected")
    history.shop.do(CancelOrder("o1", lines={1: 1}))
    history.shop.release()
    for _ in history.restores(how):
        shop = history.shop
        if not shop.view("o1").order.cancelled:
            assert shop.holds()
            shop.do(CancelOrder("o1", lines={1: 1}))
        while shop.holds():
            shop.do(ReleaseOrder("o1", reason=shop.holds()[0]))
        history.finish()
        history.assert_settled(left=Counter(cup=2, pot=1))


def test_a_flyer_in_a_lost_box_asks_nobody(start, how):
    history = start()
    history.send(cup=3, pot=1, poll=False)
    [pick] = history.warehouses["logistics"].picks.values()
    [box] = pick.boxes
    pick.boxes = (structs.replace(box, units=(*box.units, Units(line=0, sku="flyer", quantity=1))),)
    history.poll()
    for _ in history.restores(how):
        assert (history.shop.amounts("captures"), history.shop.items()) == ([6499], [])
