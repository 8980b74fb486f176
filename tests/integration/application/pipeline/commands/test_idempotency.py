"""Idempotency keys: their scope, conflicts, races, and keys stored by earlier releases."""

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier, get_ident
from unittest.mock import patch

import pytest

from orderwright import CommandRefused
from orderwright.application.pipeline.commands import handler, stock_handler
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.commands import AdjustStock, CancelOrder, CancelReason, HoldOrder, KeyConflict
from orderwright.domain.order import CancellationRequested
from orderwright.domain.process import Policy
from tests.kit.orders import CUPS, NOON, eur, units
from tests.kit.shop.pipeline import drive


def outcome(shop, command, key="t1"):
    try:
        return shop.handler.execute(command, actor="ada", key=key).status
    except KeyConflict:
        return "conflict"


@pytest.mark.parametrize("stored", ["t1", "t1:o1", "web:t1", "cancel:o1:t1"], ids=["cli", "file", "web", "python"])
def test_a_key_from_an_earlier_release_counts_only_for_its_order_and_operation(shop, stored):
    shop.place("o1", "o2")
    event = CancellationRequested(reason=CancelReason.STAFF, note="", by="cli:ada", at=NOON, units=(units(CUPS, 1),))
    shop.store.append(
        [AppendRequest(lock="o1", expected={"order-o1": 1}, events=[("order-o1", event)], meta=Meta(command_id=stored))]
    )
    assert outcome(shop, CancelOrder("o1", lines={1: 1})) == "duplicate"
    assert outcome(shop, CancelOrder("o2", lines={1: 1})) == "applied"
    assert outcome(shop, HoldOrder("o1")) == "applied"


@pytest.mark.parametrize(("quantity", "expected"), [(2, "duplicate"), (3, "conflict")])
@pytest.mark.parametrize("subject", ["order", "stock found", "stock lost"])
def test_one_of_two_concurrent_requests_with_the_same_key_is_applied(shop, subject, quantity, expected):
    shop.place("o1")
    shop.receive("cup", 3)
    both_checked_the_key = Barrier(2, timeout=20)

    class Cancel(CancelOrder):
        def decide(self, view, context):
            both_checked_the_key.wait()
            return super().decide(view, context)

    class Adjust(AdjustStock):
        @classmethod
        def plan(cls, commands, context):
            both_checked_the_key.wait()
            return super().plan(commands, context)

    def send(count):
        if subject == "order":
            return outcome(shop, Cancel("o1", lines={1: count}))
        return outcome(shop, Adjust("north", "cup", count if subject == "stock found" else -count, reason="count"))

    with ThreadPoolExecutor(2) as pool:
        assert sorted(pool.map(send, [2, quantity])) == ["applied", expected]


@pytest.mark.parametrize("subject", ["order", "stock found", "stock lost", "allocated stock lost"])
def test_one_of_two_concurrent_equal_requests_without_a_key_is_applied(shop, subject):
    shop.receive("cup", 4)
    shop.place_lines("o1", CUPS)
    if subject == "allocated stock lost":
        shop.worker(policy=Policy(sender="person"))
        drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), wake_ready_jobs=True)
    both_read_the_history = Barrier(2, timeout=20)
    waited = set()

    def send(_):
        command = AdjustStock("north", "cup", 2 if subject == "stock found" else -2, reason="count")
        try:
            return outcome(shop, CancelOrder("o1", lines={1: 1}) if subject == "order" else command, key="")
        except CommandRefused as refusal:
            return refusal.code

    def then_wait(read):
        def read_and_wait(*arguments):
            found = read(*arguments)
            if get_ident() not in waited:
                waited.add(get_ident())
                both_read_the_history.wait()
            return found

        return read_and_wait

    with (
        patch.object(handler, "repetition_doubt", then_wait(handler.repetition_doubt)),
        patch.object(stock_handler, "with_repetition_doubt", then_wait(stock_handler.with_repetition_doubt)),
        ThreadPoolExecutor(2) as pool,
    ):
        assert sorted(pool.map(send, range(2))) == ["applied", "confirmation_required"]
    assert shop.stock().on_hand == {"order": 4, "stock found": 6}.get(subject, 2)


def test_stacked_cancellations_keep_their_own_keys_and_add_up_to_the_total(shop):
    shop.place("o1")
    commands = {"a": CancelOrder("o1", lines={1: 1}), "b": CancelOrder("o1", lines={1: 1}), "c": CancelOrder("o1")}
    reduced = [shop.handler.execute(command, actor="ada", key=key).effect.reduced for key, command in commands.items()]
    assert reduced == [eur(334), eur(333), eur(3832)]
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    assert [outcome(shop, command, key) for key, command in commands.items()] == ["duplicate"] * 3
    assert outcome(shop, CancelOrder("o1"), "d") == "no_change"
