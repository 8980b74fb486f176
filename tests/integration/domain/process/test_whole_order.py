"""State machine test: under random commands and faults, all invariants hold and every order eventually closes."""

from datetime import timedelta
from random import Random

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.process import Policy
from tests.kit.domain.random_orders import (
    STREAMS,
    finish,
    new_order,
    with_random_options,
)
from tests.kit.domain.simulation import SKUS, Pipeline

MAX_ORDERS = 4
LINES = st.lists(st.tuples(st.sampled_from(SKUS), st.integers(1, 5), st.integers(1, 1000)), min_size=1, max_size=3)


class WholeOrders(RuleBasedStateMachine):
    """Interleaves actions of customers, operators and warehouses with faults."""

    def __init__(self) -> None:
        super().__init__()
        self.pipeline = Pipeline()

    @initialize(
        seed=st.integers(0, 2**32),
        amounts=st.lists(st.integers(0, 8), min_size=6, max_size=6),
        one_capture=st.sampled_from([(False, False), (True, True), (True, False)]),
        one_use=st.booleans(),
    )
    def open_shop(self, seed: int, amounts: list[int], one_capture: tuple[bool, bool], one_use: bool) -> None:
        self.pipeline.rng = Random(seed)
        self.pipeline.services.one_capture, configured = one_capture
        self.pipeline.services.one_use = one_use
        paid_before = ("tok",) if seed % 3 == 0 else ()
        self.pipeline.policy = Policy(
            one_capture=configured, cancel_unpaid=one_use and seed % 2 == 0, paid_before=paid_before
        )
        for stream, quantity in zip(STREAMS, amounts, strict=True):
            self.pipeline.on_stock(stream, stocks.Receive(quantity=quantity, delivery="first", at=self.pipeline.now))

    @precondition(lambda self: len(self.pipeline.views) < MAX_ORDERS)
    @rule(
        lines=LINES,
        shipping=st.sampled_from([0, 499]),
        policy=st.sampled_from(orders.ShippingPolicy),
        country=st.sampled_from(["NO", "IT", "DE"]),
        rng=st.randoms(use_true_random=False),
    )
    def place(
        self,
        lines: list[tuple[str, int, int]],
        shipping: int,
        policy: orders.ShippingPolicy,
        country: str,
        rng: Random,
    ) -> None:
        number = len(self.pipeline.views) + 1
        self.pipeline.place(
            with_random_options(new_order(number, lines, shipping, policy, country, self.pipeline.now), rng)
        )

    @rule(count=st.integers(1, 12))
    def work(self, count: int) -> None:
        self.pipeline.work(count)

    @precondition(lambda self: self.pipeline.calls)
    @rule()
    def kill_the_workers(self) -> None:
        self.pipeline.kill()

    @precondition(lambda self: self.pipeline.all_due())
    @rule(data=st.data())
    def dead_letter(self, data: st.DataObject) -> None:
        self.pipeline.dead_letter(data.draw(st.sampled_from(self.pipeline.all_due())))

    @rule()
    def retry_dead_letters(self) -> None:
        self.pipeline.retry_dead_letters()

    @precondition(lambda self: self.pipeline.dead)
    @rule(data=st.data())
    def decide(self, data: st.DataObject) -> None:
        pipeline = self.pipeline
        decide = data.draw(st.sampled_from([pipeline.discard, pipeline.restore, pipeline.resolve_manually]))
        decide(data.draw(st.sampled_from(sorted(pipeline.dead, key=str))))

    @precondition(lambda self: self.pipeline.views)
    @rule(
        data=st.data(),
        reason=st.sampled_from(orders.HoldReason),
        days=st.one_of(st.none(), st.integers(1, 4)),
    )
    def hold(self, data: st.DataObject, reason: orders.HoldReason, days: int | None) -> None:
        until = self.pipeline.now + timedelta(days=days) if days else None
        self.pipeline.hold(self._random_order(data), reason, until)

    @precondition(lambda self: self.pipeline.views)
    @rule(data=st.data(), reason=st.one_of(st.none(), st.sampled_from(orders.HoldReason)))
    def release(self, data: st.DataObject, reason: orders.HoldReason | None) -> None:
        self.pipeline.release(self._random_order(data), reason)

    @precondition(lambda self: self.pipeline.views)
    @rule(data=st.data())
    def cancel(self, data: st.DataObject) -> None:
        self.pipeline.cancel(self._random_order(data))

    @precondition(lambda self: self.pipeline.views)
    @rule(data=st.data(), line=st.integers(1, 3), quantity=st.integers(1, 3))
    def cancel_line(self, data: st.DataObject, line: int, quantity: int) -> None:
        self.pipeline.cancel_line(self._random_order(data), line, quantity)

    @precondition(lambda self: self.pipeline.views)
    @rule(data=st.data(), country=st.sampled_from(["NO", "IT"]))
    def change_address(self, data: st.DataObject, country: str) -> None:
        self.pipeline.change_address(self._random_order(data), country)

    @precondition(lambda self: self.pipeline.views)
    @rule(data=st.data())
    def change_payment_token(self, data: st.DataObject) -> None:
        self.pipeline.change_payment_token(self._random_order(data))

    @precondition(lambda self: self.pipeline.views)
    @rule(data=st.data(), how=st.sampled_from([None, "elsewhere", "written_off"]))
    def collect(self, data: st.DataObject, how: payments.Settlement | None) -> None:
        self.pipeline.collect(self._random_order(data), how)

    @rule(stream=st.sampled_from(STREAMS), quantity=st.integers(1, 6))
    def lose(self, stream: str, quantity: int) -> None:
        self.pipeline.lose(stream, quantity)

    @rule(stream=st.sampled_from(STREAMS), quantity=st.integers(1, 6))
    def receive(self, stream: str, quantity: int) -> None:
        self.pipeline.on_stock(stream, stocks.Receive(quantity=quantity, delivery="next", at=self.pipeline.now))

    @rule(stream=st.sampled_from(STREAMS), quantity=st.integers(-4, 4))
    def adjust(self, stream: str, quantity: int) -> None:
        counted = stocks.Adjust(quantity=quantity, reason="count", by="eve", at=self.pipeline.now)
        self.pipeline.on_stock(stream, counted)

    @rule(hours=st.sampled_from([1, 24, 24 * 4, 24 * 31]))
    def wait(self, hours: int) -> None:
        self.pipeline.wait(hours)

    @invariant()
    def invariants_hold(self) -> None:
        self.pipeline.check()

    def _random_order(self, data: st.DataObject) -> str:
        return data.draw(st.sampled_from(sorted(self.pipeline.views)))

    def teardown(self) -> None:
        finish(self.pipeline)


@pytest.mark.parametrize("examples", [30, pytest.param(150, marks=pytest.mark.night)])
def test_every_order_closes_under_random_commands_and_faults(examples: int) -> None:
    run_state_machine_as_test(WholeOrders, settings=settings(max_examples=examples, stateful_step_count=40))
