"""Seeded random scenarios. They are longer than the state machine test's and can be reproduced from the seed alone."""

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
    for order_id in _random_order(shop, chance):
        shop.hold(order_id, chance.choice(list(orders.HoldReason)), until)


def release(shop: Pipeline, chance: Random) -> None:
    for order_id in _random_order(shop, chance):
        shop.release(order_id, chance.choice([None, *orders.HoldReason]))


def cancel(shop: Pipeline, chance: Random) -> None:
    for order_id in _random_order(shop, chance):
        shop.cancel(order_id)


def cancel_line(shop: Pipeline, chance: Random) -> None:
    for order_id in _random_order(shop, chance):
        shop.cancel_line(order_id, chance.randint(1, 3), chance.randint(1, 3))


def change_address(shop: Pipeline, chance: Random) -> None:
    for order_id in _random_order(shop, chance):
        shop.move(order_id, chance.choice(COUNTRIES))


def pay_otherwise(shop: Pipeline, chance: Random) -> None:
    for order_id in _random_order(shop, chance):
        shop.pay_otherwise(order_id)


def collect(shop: Pipeline, chance: Random) -> None:
    for order_id in shop.views:
        shop.collect(order_id, chance.choice([None, "elsewhere", "written_off"]))


def lose(shop: Pipeline, chance: Random) -> None:
    shop.lose(chance.choice(STREAMS), chance.randint(1, 4))


def refund(shop: Pipeline, chance: Random) -> None:
    """Refund a line, an amount, the shipping or everything."""
    choice = chance.choice(
        [
            {},
            {"amount": chance.randint(1, 900)},
            {"shipping": True},
            {"lines": [(chance.randint(1, 3), chance.randint(1, 2))]},
        ]
    )
    for order_id in _random_order(shop, chance):
        shop.refund(order_id, **choice)


def fail_refund(shop: Pipeline, _chance: Random) -> None:
    for order_id, view in list(shop.views.items()):
        done = [s.reference for r in view.payment.refunds.values() for s in r.shares.values() if s.state == "refunded"]
        for reference in done[:1]:
            shop.bounce(order_id, reference)


def ship(shop: Pipeline, chance: Random) -> None:
    """Report a full or partial shipment, possibly as a duplicate or after cancellation."""
    for order_id, number in _random_parcel(shop, chance):
        parcel = shop.views[order_id].fulfillments[number]
        units = chance.choice([(), parcel.units[:1]])
        tracking = chance.choice(["", "", "van-1"])
        shop.report(order_id, number, shipment_reports.shipped, units=units, tracking=tracking)


def short_pick(shop: Pipeline, chance: Random) -> None:
    for order_id, number in _random_parcel(shop, chance):
        parcel = shop.views[order_id].fulfillments[number]
        shop.report(order_id, number, picking.short, missing=[replace(item, quantity=1) for item in parcel.units[:1]])


def kill(shop: Pipeline, _chance: Random) -> None:
    shop.kill()


def give_up(shop: Pipeline, chance: Random) -> None:
    if due := shop.all_due():
        shop.give_up(chance.choice(due))


def retry(shop: Pipeline, _chance: Random) -> None:
    shop.retry_the_dead()


def review_dead_letter(shop: Pipeline, chance: Random) -> None:
    if shop.dead:
        choice = chance.choice([shop.discard, shop.restore, shop.conclude_by_hand])
        choice(chance.choice(sorted(shop.dead, key=str)))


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
    change_address: 4,
    pay_otherwise: 3,
    collect: 5,
    lose: 6,
    refund: 6,
    ship: 6,
    short_pick: 2,
    fail_refund: 2,
    kill: 4,
    give_up: 2,
    retry: 2,
    review_dead_letter: 3,
    receive: 8,
    count: 3,
    wait: 5,
}


def _random_order(shop: Pipeline, chance: Random) -> list[str]:
    return [chance.choice(sorted(shop.views))] if shop.views else []


def _random_parcel(shop: Pipeline, chance: Random) -> list[tuple[str, int]]:
    parcels = [(order_id, number) for order_id, view in sorted(shop.views.items()) for number in view.fulfillments]
    return [chance.choice(parcels)] if parcels else []


@pytest.mark.slow
@settings(max_examples=120, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.integers(0, 2**32))
@example(90004725)  # a parcel ships during a reauthorization that is then declined
@example(2000106)  # the same with cancel_unpaid: the card must not be retried forever
def test_random_scenario_closes_every_order(seed: int) -> None:
    finish(run_scenario(seed, WEIGHTS))


@settings(max_examples=60, deadline=None, phases=[Phase.explicit, Phase.reuse, Phase.generate])
@given(st.integers(0, 2**32))
@example(106063749)  # the warehouse never received the cancellation
def test_cancelled_orders_are_compensated_or_dead_lettered_after_many_failures(seed: int) -> None:
    shop = run_scenario(seed, {**WEIGHTS, give_up: 15, work: 60, retry: 0, review_dead_letter: 0})
    shop.kill()
    shop.settle()
    for order_id in shop.views:
        shop.cancel(order_id)
    shop.settle()
    for order_id, view in shop.views.items():
        blocking = failures(view, shop.policy)
        refund_failed = any(want.key in shop.dead and want.key.step is Step.REFUND for want in shop.wants(order_id))
        assert view.order.closed or view.order.holds or blocking or refund_failed, (
            f"{order_id} is neither closed, held nor dead-lettered: {shop.wants(order_id)}"
        )
        assert {want.key for want in blocking} <= shop.dead
        waits = view.order.cancelling and not any(want.key.step in {Step.CANCEL, Step.STAND_DOWN} for want in blocking)
        assert not waits or awaited(view), f"{order_id}: the cancellation is waiting without a pending call"
    finish(shop)


def run_scenario(seed: int, weights: dict[Callable[[Pipeline, Random], None], int]) -> Pipeline:
    """Run random actions with the given weights and return the pipeline."""
    chance = Random(seed)
    shop = Pipeline(chance=Random(seed + 1))
    shop.world.one_capture, configured = chance.choice([(False, False), (True, True), (True, False)])
    shop.world.takes_at_once = chance.random() < 0.2
    shop.world.one_use = chance.random() < 0.3
    shop.policy = Policy(
        one_capture=configured,
        cancel_unpaid=chance.random() < 0.5,
        sender=chance.choice(["carrier", "service", "person"]),
    )
    for stream in STREAMS:
        shop.on_stock(stream, stocks.Receive(quantity=chance.randint(1, 8), delivery="first", at=shop.now))
    for action in chance.choices(list(weights), list(weights.values()), k=chance.randint(10, 60)):
        action(shop, chance)
        shop.check()
    return shop
