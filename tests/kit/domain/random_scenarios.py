"""Run seeded random actions on the in-memory pipeline."""

from collections.abc import Callable
from datetime import timedelta
from random import Random

from msgspec.structs import replace

from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.process import Policy, mark_shipped
from orderwright.domain.process.shipping import short_picks
from tests.kit.domain.random_orders import STREAMS, new_order, with_random_options
from tests.kit.domain.simulation import SKUS, Pipeline

COUNTRIES = ("NO", "IT", "DE")


def work(shop: Pipeline, rng: Random) -> None:
    shop.work(rng.randint(1, 8))


def place(shop: Pipeline, rng: Random) -> None:
    lines = [(rng.choice(SKUS), rng.randint(1, 5), rng.randint(1, 1000)) for _ in range(rng.randint(1, 3))]
    policy, country = rng.choice(list(orders.ShippingPolicy)), rng.choice(COUNTRIES)
    if len(shop.views) < 4:
        placed = new_order(len(shop.views) + 1, lines, rng.choice([0, 499]), policy, country, shop.now)
        shop.place(with_random_options(placed, rng))


def hold(shop: Pipeline, rng: Random) -> None:
    until = rng.choice([None, shop.now + timedelta(days=rng.randint(1, 4))])
    for order_id in _random_order(shop, rng):
        shop.hold(order_id, rng.choice(list(orders.HoldReason)), until)


def release(shop: Pipeline, rng: Random) -> None:
    for order_id in _random_order(shop, rng):
        shop.release(order_id, rng.choice([None, *orders.HoldReason]))


def cancel(shop: Pipeline, rng: Random) -> None:
    for order_id in _random_order(shop, rng):
        shop.cancel(order_id)


def cancel_line(shop: Pipeline, rng: Random) -> None:
    for order_id in _random_order(shop, rng):
        shop.cancel_line(order_id, rng.randint(1, 3), rng.randint(1, 3))


def change_address(shop: Pipeline, rng: Random) -> None:
    for order_id in _random_order(shop, rng):
        shop.change_address(order_id, rng.choice(COUNTRIES))


def change_payment_token(shop: Pipeline, rng: Random) -> None:
    for order_id in _random_order(shop, rng):
        shop.change_payment_token(order_id)


def collect(shop: Pipeline, rng: Random) -> None:
    for order_id in shop.views:
        shop.collect(order_id, rng.choice([None, "elsewhere", "written_off"]))


def lose(shop: Pipeline, rng: Random) -> None:
    shop.lose(rng.choice(STREAMS), rng.randint(1, 4))


def refund(shop: Pipeline, rng: Random) -> None:
    """Refund a line, an amount, the shipping or everything."""
    choice = rng.choice(
        [
            {},
            {"amount": rng.randint(1, 900)},
            {"shipping": True},
            {"lines": [(rng.randint(1, 3), rng.randint(1, 2))]},
        ]
    )
    for order_id in _random_order(shop, rng):
        shop.refund(order_id, **choice)


def fail_refund(shop: Pipeline, _rng: Random) -> None:
    for order_id, view in list(shop.views.items()):
        done = [s.reference for r in view.payment.refunds.values() for s in r.shares.values() if s.state == "refunded"]
        for reference in done[:1]:
            shop.fail_refund(order_id, reference)


def ship(shop: Pipeline, rng: Random) -> None:
    """Report a full or partial shipment, possibly as a duplicate or after cancellation."""
    for order_id, number in _random_parcel(shop, rng):
        parcel = shop.views[order_id].fulfillments[number]
        units = rng.choice([(), parcel.units[:1]])
        tracking = rng.choice(["", "", "van-1"])
        shop.report(order_id, number, mark_shipped.report_shipment, units=units, tracking=tracking)


def short_pick(shop: Pipeline, rng: Random) -> None:
    for order_id, number in _random_parcel(shop, rng):
        parcel = shop.views[order_id].fulfillments[number]
        shop.report(
            order_id,
            number,
            short_picks.record_short_pick,
            missing=[replace(item, quantity=1) for item in parcel.units[:1]],
        )


def kill(shop: Pipeline, _rng: Random) -> None:
    shop.kill()


def dead_letter(shop: Pipeline, rng: Random) -> None:
    if due := shop.all_due():
        shop.dead_letter(rng.choice(due))


def retry(shop: Pipeline, _rng: Random) -> None:
    shop.retry_dead_letters()


def review_dead_letter(shop: Pipeline, rng: Random) -> None:
    if shop.dead:
        choice = rng.choice([shop.discard, shop.restore, shop.resolve_manually])
        choice(rng.choice(sorted(shop.dead, key=str)))


def receive(shop: Pipeline, rng: Random) -> None:
    goods = stocks.Receive(quantity=rng.randint(1, 6), delivery="next", at=shop.now)
    shop.on_stock(rng.choice(STREAMS), goods)


def count(shop: Pipeline, rng: Random) -> None:
    counted = stocks.Adjust(quantity=rng.randint(-4, 4), reason="count", by="eve", at=shop.now)
    shop.on_stock(rng.choice(STREAMS), counted)


def wait(shop: Pipeline, rng: Random) -> None:
    shop.wait(rng.choice([1, 24, 24 * 4, 24 * 31]))


WEIGHTS: dict[Callable[[Pipeline, Random], None], int] = {
    work: 45,
    place: 15,
    hold: 10,
    release: 8,
    cancel: 3,
    cancel_line: 5,
    change_address: 4,
    change_payment_token: 3,
    collect: 5,
    lose: 6,
    refund: 6,
    ship: 6,
    short_pick: 2,
    fail_refund: 2,
    kill: 4,
    dead_letter: 2,
    retry: 2,
    review_dead_letter: 3,
    receive: 8,
    count: 3,
    wait: 5,
}


def _random_order(shop: Pipeline, rng: Random) -> list[str]:
    return [rng.choice(sorted(shop.views))] if shop.views else []


def _random_parcel(shop: Pipeline, rng: Random) -> list[tuple[str, int]]:
    parcels = [(order_id, number) for order_id, view in sorted(shop.views.items()) for number in view.fulfillments]
    return [rng.choice(parcels)] if parcels else []


def run_scenario(seed: int, weights: dict[Callable[[Pipeline, Random], None], int]) -> Pipeline:
    """Run random actions with the given weights and return the pipeline."""
    rng = Random(seed)
    shop = Pipeline(rng=Random(seed + 1))
    shop.services.one_capture, configured = rng.choice([(False, False), (True, True), (True, False)])
    shop.services.captures_at_checkout = rng.random() < 0.2
    shop.services.one_use = rng.random() < 0.3
    shop.policy = Policy(
        one_capture=configured,
        cancel_unpaid=rng.random() < 0.5,
        sender=rng.choice(["carrier", "service", "person"]),
    )
    for stream in STREAMS:
        shop.on_stock(stream, stocks.Receive(quantity=rng.randint(1, 8), delivery="first", at=shop.now))
    for action in rng.choices(list(weights), list(weights.values()), k=rng.randint(10, 60)):
        action(shop, rng)
        shop.check()
    return shop
