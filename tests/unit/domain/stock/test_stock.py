"""Tests for the stock aggregate: allocation, shipping, adjustments and the backorder queue."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.domain import stock as stocks
from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from tests.kit.domain.invariants import check_ledger
from tests.kit.given_when_then import Spec
from tests.kit.orders import NOON

STOCK = Spec(Decider(initial=stocks.Stock(), decide=stocks.decide, evolve=stocks.evolve))
RECEIVED_TEN = stocks.StockReceived(quantity=10, delivery="d1", at=NOON)
ALLOCATE_FOUR = stocks.Allocate(fulfillment_id="a+1", order_id="a", quantity=4)
ALLOCATED_FOUR = stocks.StockAllocated(fulfillment_id="a+1", order_id="a", quantity=4)


def adjust(quantity: int) -> stocks.Adjust:
    return stocks.Adjust(quantity=quantity, reason="count", by="eve", at=NOON)


def backorder(order_id: str, quantity: int) -> stocks.Backorder:
    return stocks.Backorder(order_id=order_id, quantity=quantity)


def backordered(order_id: str, quantity: int) -> stocks.StockBackordered:
    return stocks.StockBackordered(order_id=order_id, quantity=quantity)


def test_receiving_increases_stock_on_hand() -> None:
    arrived = STOCK.when(stocks.Receive(quantity=10, delivery="d1", at=NOON)).state()
    assert arrived == stocks.Stock(on_hand=10)


def test_receiving_zero_units_is_rejected() -> None:
    STOCK.when(stocks.Receive(quantity=0, delivery="d1", at=NOON)).then_refused("at least 1")


def test_allocation_reduces_available_stock() -> None:
    after = STOCK.given(RECEIVED_TEN).when(ALLOCATE_FOUR).then(ALLOCATED_FOUR).state()
    assert (after.on_hand, after.allocated, after.available()) == (10, 4, 6)


@pytest.mark.parametrize(("quantity", "reason"), [(11, "not enough"), (0, "at least 1")])
def test_invalid_allocation_quantity_is_rejected(quantity: int, reason: str) -> None:
    STOCK.given(RECEIVED_TEN).when(replace(ALLOCATE_FOUR, quantity=quantity)).then_refused(reason)


def test_a_changed_backorder_keeps_its_place() -> None:
    stock = STOCK.given(backordered("a", 3), backordered("b", 1)).when(backorder("a", 2)).state()
    assert list(stock.backorders) == ["a", "b"]
    assert stock.backordered == 3


def test_an_order_leaves_the_queue_once() -> None:
    STOCK.given(backordered("a", 3)).when(stocks.Leave(order_id="a")).then(stocks.BackorderWithdrawn(order_id="a"))


def test_withdrawing_a_missing_backorder_is_ignored() -> None:
    STOCK.when(stocks.Leave(order_id="a")).then_nothing()


def test_release_frees_exactly_the_allocation() -> None:
    released = stocks.AllocationReleased(fulfillment_id="a+1", quantity=4)
    STOCK.given(RECEIVED_TEN, ALLOCATED_FOUR).when(stocks.Release(fulfillment_id="a+1")).then(released)


def test_shipping_converts_an_allocation() -> None:
    shipped = stocks.StockShipped(fulfillment_id="a+1", quantity=4)
    after = (
        STOCK.given(RECEIVED_TEN, ALLOCATED_FOUR)
        .when(stocks.ConfirmShipped(fulfillment_id="a+1"))
        .then(shipped)
        .state()
    )
    assert (after.on_hand, after.allocated, dict(after.allocations)) == (6, 0, {})


def test_shipping_without_an_allocation_is_ignored() -> None:
    STOCK.given(RECEIVED_TEN).when(stocks.ConfirmShipped(fulfillment_id="a+1")).then_nothing()


def test_shipping_more_than_on_hand_is_rejected() -> None:
    broken = stocks.StockAdjusted(quantity=-8, reason="by hand", by="eve", at=NOON)
    STOCK.given(RECEIVED_TEN, ALLOCATED_FOUR, broken).when(stocks.ConfirmShipped(fulfillment_id="a+1")).then_refused(
        "on hand"
    )


def test_adjustment_cannot_remove_allocated_stock() -> None:
    STOCK.given(RECEIVED_TEN, ALLOCATED_FOUR).when(adjust(-7)).then_refused("allocated")
    assert STOCK.given(RECEIVED_TEN, ALLOCATED_FOUR).when(adjust(-6)).state().available() == 0


def test_zero_adjustment_produces_no_event() -> None:
    STOCK.given(RECEIVED_TEN).when(adjust(0)).then_nothing()


ORDERS = st.sampled_from("abcd")
COMMANDS = st.one_of(
    st.builds(stocks.Receive, quantity=st.integers(1, 9), delivery=st.just("d"), at=st.just(NOON)),
    st.builds(adjust, st.integers(-9, 9)),
    st.builds(
        lambda o, n, q: stocks.Allocate(fulfillment_id=f"{o}+{n}", order_id=o, quantity=q),
        ORDERS,
        st.integers(1, 2),
        st.integers(1, 9),
    ),
    st.builds(backorder, ORDERS, st.integers(0, 9)),
    st.builds(stocks.Leave, order_id=ORDERS),
    st.builds(lambda o, n: stocks.Release(fulfillment_id=f"{o}+{n}"), ORDERS, st.integers(1, 2)),
    st.builds(lambda o, n: stocks.ConfirmShipped(fulfillment_id=f"{o}+{n}"), ORDERS, st.integers(1, 2)),
)


@given(st.lists(COMMANDS, max_size=40))
def test_the_ledger_balances_at_every_prefix(commands: list[stocks.StockCommand]) -> None:
    log: list[stocks.StockEvent] = []
    stock = stocks.Stock()
    for command in commands:
        try:
            events = stocks.decide(command, stock)
        except CommandRefused:
            continue
        log += events
        stock = stocks.fold(events, stock)
        check_ledger(log, stock)
        assert stock == stocks.fold(log), "incremental and full replay differ"
        if not isinstance(command, stocks.Receive | stocks.Adjust):
            assert not stocks.decide(command, stock), "a repeated command must produce no events"


@given(st.lists(COMMANDS, max_size=20), COMMANDS)
def test_fold_does_not_mutate_its_input(history: list[stocks.StockCommand], command: stocks.StockCommand) -> None:
    stock = stocks.Stock()
    for earlier in history:
        try:
            stock = stocks.fold(stocks.decide(earlier, stock), stock)
        except CommandRefused:
            continue
    before = (dict(stock.allocations), dict(stock.backorders), stock.on_hand)
    try:
        stocks.fold(stocks.decide(command, stock), stock)
    except CommandRefused:
        return
    assert before == (dict(stock.allocations), dict(stock.backorders), stock.on_hand)


def _try_command(command: stocks.StockCommand, stock: stocks.Stock) -> stocks.Stock:
    try:
        return stocks.fold(stocks.decide(command, stock), stock)
    except CommandRefused:
        return stock


@given(st.lists(COMMANDS, max_size=20), st.lists(COMMANDS, max_size=6))
def test_undo_restores_the_ledger_exactly(
    history: list[stocks.StockCommand], proposals: list[stocks.StockCommand]
) -> None:
    before = stocks.Stock()
    for earlier in history:
        before = _try_command(earlier, before)
    ledger = stocks.Ledger(before, version=7)
    for command in proposals:
        with suppress(CommandRefused):
            for event in stocks.decide(command, ledger.stock()):
                ledger.propose(event)
    while ledger.version > 7:
        ledger.take_back()
    assert _snapshot(ledger.stock()) == _snapshot(before)


def _snapshot(stock: stocks.Stock) -> tuple[object, ...]:
    """Return a comparable state that includes the queue order, which dict equality ignores."""
    return stock.on_hand, stock.allocated, stock.backordered, dict(stock.allocations), list(stock.backorders.items())


def expect_ten(received: int) -> stocks.Expect:
    return stocks.Expect(delivery="d1", quantity=10, received=received, expected_on=NOON.date(), by="eve", at=NOON)


@pytest.mark.parametrize("received", [10, 12])
def test_announcing_a_delivery_that_has_fully_arrived_expects_no_units(received: int) -> None:
    assert stocks.decide(expect_ten(received), stocks.Stock()) == []


def test_lowering_a_delivery_to_the_units_received_leaves_none_outstanding() -> None:
    incoming = stocks.Incoming(quantity=15, outstanding=5, expected_on=NOON.date(), origin="")
    [event] = stocks.decide(expect_ten(received=10), stocks.Stock(on_hand=10, incoming={"d1": incoming}))
    assert (event.quantity, event.outstanding) == (10, 0)
