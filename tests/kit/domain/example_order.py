"""Place the example order in the in-memory pipeline, and inspect the result."""

from collections.abc import Callable

from msgspec.structs import replace

from orderwright.domain import stock as stocks
from orderwright.domain.process import Policy, stock_stream
from tests.kit.domain.simulation import START, Pipeline
from tests.kit.orders import an_order

CUPS_NORTH, CUPS_SOUTH, POTS_NORTH = (
    stock_stream(*place) for place in (("north", "cup"), ("south", "cup"), ("north", "pot"))
)


def make_shop(*, cups: int = 3, pots: int = 1, one_capture: bool = False, configured: bool = True) -> Pipeline:
    """Return a stocked pipeline whose external services inject no random failures."""
    shop = Pipeline(policy=Policy(one_capture=one_capture and configured), now=START)
    shop.services.random_faults, shop.services.one_capture = False, one_capture
    for stream, quantity in ((CUPS_NORTH, cups), (POTS_NORTH, pots)):
        receive_stock(shop, stream, quantity)
    return shop


def receive_stock(shop: Pipeline, stream: str, quantity: int) -> None:
    if quantity:
        shop.on_stock(stream, stocks.Receive(quantity=quantity, delivery=f"{stream} {shop.now}", at=shop.now))


def restock(shop: Pipeline, stream: str, quantity: int) -> None:
    """Receive stock and advance to the next backorder check."""
    receive_stock(shop, stream, quantity)
    shop.wait(1)
    shop.run_until_idle()


def place(shop: Pipeline) -> None:
    """Place the example order: three cups for EUR 10.00, a pot for EUR 30.00 and EUR 4.99 shipping."""
    shop.place(replace(an_order(), placed_at=shop.now))


def work_until(shop: Pipeline, condition: Callable[[], object]) -> None:
    for _ in range(200):
        if condition():
            return
        shop.work(1)
    raise AssertionError("the condition was not met within 200 steps")


def captured(shop: Pipeline) -> int:
    return shop.views["o1"].payment.captured_total()


def types(shop: Pipeline, stream: str) -> list[str]:
    return [type(event).__name__ for event in shop.log[stream]]
