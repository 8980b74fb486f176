"""Days in a shop, told by a seed: longer and busier than what a state machine tries, and as short to repeat as a number."""

from collections.abc import Callable
from datetime import timedelta
from random import Random

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.process import Policy, awaited, failures, shipment_reports
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps import picking
from tests.domain.process.test_whole_order import STREAMS, finish, new_order, saying_more
from tests.domain.simulation import SKUS, Pipeline

COUNTRIES = ("NO", "IT", "DE")


def work(shop: Pipeline, chance: Random) -> None:
    shop.work(chance.randint(1, 8))


def place(shop: Pipeline, chance: Random) -> None:
    lines = [(chance.choice(SKUS), chance.randint(1, 5), chance.randint(1, 1000)) for _ in range(chance.randint(1, 3))]
    policy, country = chance.choice(list(orders.ShippingPolicy)), chance.choice(COUNTRIES)
    if len(shop.views) < 4:
        placed = new_order(len(shop.views) + 1, lines, chance.choice([0, 499]), policy, country, shop.now)
        shop.place(saying_more(placed, chance))


def hold(shop: Pipeline, chance: Random) -> None:
    until = chance.choice([None, shop.now + timedelta(days=chance.randint(1, 4))])
    for order_id in _some_order(shop, chance):
        shop.hold(order_id, chance.choice(list(orders.HoldReason)), until)


def release(shop: Pipeline, chance: Random) -> None:
    for order_id in _some_order(shop, chance):
        shop.release(order_id, chance.choice([None, *orders.HoldReason]))


def cancel(shop: Pipeline, chance: Random) -> None:
    for order_id in _some_order(shop, chance):
        shop.cancel(order_id)


def cancel_line(shop: Pipeline, chance: Random) -> None:
    for order_id in _some_order(shop, chance):
        shop.cancel_line(order_id, chance.randint(1, 3), chance.randint(1, 3))


def move(shop: Pipeline, chance: Random) -> None:
    for order_id in _some_order(shop, chance):
        shop.move(order_id, chance.choice(COUNTRIES))


def pay_otherwise(shop: Pipeline, chance: Random) -> None:
    for order_id in _some_order(shop, chance):
        shop.pay_otherwise(order_id)


def collect(shop: Pipeline, chance: Random) -> None:
    for order_id in shop.views:
        shop.collect(order_id, chance.choice([None, "elsewhere", "written_off"]))


def lose(shop: Pipeline, chance: Random) -> None:
    shop.lose(chance.choice(STREAMS), chance.randint(1, 4))


def refund(shop: Pipeline, chance: Random) -> None:
    """A line, an amount, the shipping, or everything."""
    what = chance.choice(
        [
            {},
            {"amount": chance.randint(1, 900)},
            {"shipping": True},
            {"lines": [(chance.randint(1, 3), chance.randint(1, 2))]},
        ]
    )
    for order_id in _some_order(shop, chance):
        shop.refund(order_id, **what)


def bounce(shop: Pipeline, _chance: Random) -> None:
    for order_id, view in list(shop.views.items()):
        done = [s.reference for r in view.payment.refunds.values() for s in r.shares.values() if s.state == "refunded"]
        for reference in done[:1]:
            shop.bounce(order_id, reference)


def ship(shop: Pipeline, chance: Random) -> None:
    """Somebody says that a parcel has left, or a part of it; perhaps twice, and perhaps although it was cancelled."""
    for order_id, number in _some_parcel(shop, chance):
        parcel = shop.views[order_id].fulfillments[number]
        units = chance.choice([(), parcel.units[:1]])
        tracking = chance.choice(["", "", "van-1"])
        shop.report(order_id, number, shipment_reports.shipped, units=units, tracking=tracking)


def miss(shop: Pipeline, chance: Random) -> None:
    """A shelf is empty."""
    for order_id, number in _some_parcel(shop, chance):
        parcel = shop.views[order_id].fulfillments[number]
        shop.report(order_id, number, picking.short, missing=[replace(some, quantity=1) for some in parcel.units[:1]])


def kill(shop: Pipeline, _chance: Random) -> None:
    shop.kill()


def give_up(shop: Pipeline, chance: Random) -> None:
    if due := shop.all_due():
        shop.give_up(chance.choice(due))


def retry(shop: Pipeline, _chance: Random) -> None:
    shop.retry_the_dead()


def decide(shop: Pipeline, chance: Random) -> None:
    if shop.dead:
        what = chance.choice([shop.discard, shop.restore, shop.conclude_by_hand])
        what(chance.choice(sorted(shop.dead, key=str)))


def receive(shop: Pipeline, chance: Random) -> None:
    goods = stocks.Receive(quantity=chance.randint(1, 6), delivery="next", at=shop.now)
    shop.on_stock(chance.choice(STREAMS), goods)


def count(shop: Pipeline, chance: Random) -> None:
    counted = stocks.Adjust(quantity=chance.randint(-4, 4), reason="count", by="eve", at=shop.now)
    shop.on_stock(chance.choice(STREAMS), counted)


def wait(shop: Pipeline, chance: Random) -> None:
    shop.wait(chance.choice([1, 24, 24 * 4, 24 * 31]))


WEIGHTS: dict[Callable[[Pipeline, Random], None], int] = {
    work: 45,
    place: 15,
    hold: 10,
    release: 8,
    cancel: 3,
    cancel_line: 5,
    move: 4,
    pay_otherwise: 3,
    collect: 5,
    lose: 6,
    refund: 6,
    ship: 6,
    miss: 2,
    bounce: 2,
    kill: 4,
    give_up: 2,
    retry: 2,
    decide: 3,
    receive: 8,
    count: 3,
    wait: 5,
}


def _some_order(shop: Pipeline, chance: Random) -> list[str]:
    return [chance.choice(sorted(shop.views))] if shop.views else []


def _some_parcel(shop: Pipeline, chance: Random) -> list[tuple[str, int]]:
    parcels = [(order_id, number) for order_id, view in sorted(shop.views.items()) for number in view.fulfillments]
    return [chance.choice(parcels)] if parcels else []


@pytest.mark.slow
@settings(max_examples=120, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.integers(0, 2**32))
@example(90004725)  # sent while another authorization was asked for, which the customer's card does not give
@example(2000106)  # the same where the rest is cancelled that cannot be paid for: the card must not be tried for ever
def test_a_random_day_ends_well(seed: int) -> None:
    finish(day(seed, WEIGHTS))


@settings(max_examples=60, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.integers(0, 2**32))
@example(106063749)  # the warehouse was never told of the cancellation
def test_after_a_day_of_failures_every_order_can_be_cancelled_and_all_is_undone_or_on_the_list(seed: int) -> None:
    shop = day(seed, {**WEIGHTS, give_up: 15, work: 60, retry: 0, decide: 0})
    shop.kill()
    shop.settle()
    for order_id in shop.views:
        shop.cancel(order_id)
    shop.settle()
    for order_id, view in shop.views.items():
        listed = failures(view, shop.policy)
        refund_died = any(want.key in shop.dead and want.key.step is Step.REFUND for want in shop.wants(order_id))
        assert view.order.closed or view.order.holds or listed or refund_died, (
            f"{order_id} is neither ended nor on the list: {shop.wants(order_id)}"
        )
        assert {want.key for want in listed} <= shop.dead
        waits = view.order.cancelling and not any(want.key.step in {Step.CANCEL, Step.STAND_DOWN} for want in listed)
        assert not waits or awaited(view), f"{order_id}: nobody knows what its cancellation waits for"
    finish(shop)


def day(seed: int, weights: dict[Callable[[Pipeline, Random], None], int]) -> Pipeline:
    """What is left after a day on which these things happen that often."""
    chance = Random(seed)
    shop = Pipeline(chance=Random(seed + 1))
    shop.world.one_capture, known = chance.choice([(False, False), (True, True), (True, False)])
    shop.world.takes_at_once = chance.random() < 0.2
    shop.world.one_use = chance.random() < 0.3
    shop.policy = Policy(
        one_capture=known,
        cancel_unpaid=chance.random() < 0.5,
        sender=chance.choice(["carrier", "service", "person"]),
    )
    for stream in STREAMS:
        shop.on_stock(stream, stocks.Receive(quantity=chance.randint(1, 8), delivery="first", at=shop.now))
    for act in chance.choices(list(weights), list(weights.values()), k=chance.randint(10, 60)):
        act(shop, chance)
        shop.check()
    return shop
