"""Place orders whose steps fail until they are dead letters."""

from orderwright.domain import outside
from tests.kit.shop.pipeline import PostgresPipeline, drive


def create_dead_letters(shop: PostgresPipeline, kind: type[outside.Request], error: Exception, *orders: str) -> None:
    """Place the orders and fail one step of each until it is dead-lettered."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place(*orders)
    shop.world.faults[kind] = [error] * 3 * len(orders)
    worker = shop.worker()
    shop.wake(worker, *orders)
    drive(shop, lambda: len(shop.store.dead_letters()) == len(orders))
    shop.world.faults.clear()
