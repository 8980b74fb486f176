"""Tests that after an idempotency key may have expired, the worker looks up the status but never resends."""

from datetime import timedelta

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.process import Policy, StepFailed
from tests.kit.shop.pipeline import PostgresPipeline, drive


def stock_up(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1", "o2")


def test_unknown_capture_after_key_expiry_is_dead_lettered(
    shop: PostgresPipeline,
) -> None:
    shop.policy = Policy(key_window=timedelta(0))
    stock_up(shop)
    shop.world.faults[outside.CapturePayment] = [OutcomeUnknown("the answer was lost")]
    shop.wake(shop.worker(), "o1", "o2")
    drive(shop, lambda: bool(shop.store.dead_letters()) and (shop.closed("o1") or shop.closed("o2")))
    [dead_letter] = shop.store.dead_letters()
    assert "never arrived, or the key expired" in dead_letter.reason
    assert dead_letter.order_id
    failed = [
        recorded.event
        for recorded in shop.store.read_orders([dead_letter.order_id])
        if isinstance(recorded.event, StepFailed)
    ]
    assert [event.unknown for event in failed] == [True]
    [(captured_order,)] = shop.world.services.simulator.ledger.sql("SELECT order_id FROM captures")
    assert captured_order != dead_letter.order_id


def test_capture_found_by_lookup_after_key_expiry_is_accepted(shop: PostgresPipeline) -> None:
    shop.policy = Policy(key_window=timedelta(0))
    stock_up(shop)

    def lose_response() -> None:
        raise OutcomeUnknown("the answer was lost")

    shop.world.after_call[outside.CapturePayment] = lose_response
    shop.wake(shop.worker(), "o1", "o2")
    drive(shop, lambda: shop.closed("o1", "o2") and shop.is_idle())
    assert shop.world.captures() == {"o1+1": 1, "o2+1": 1}
