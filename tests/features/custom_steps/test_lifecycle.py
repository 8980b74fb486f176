"""Custom steps in the whole pipeline. `o1` has 3 cups and a pot."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import CommandRefused, StepResult
from orderwright import commands as c
from orderwright.application.back_office.custom_steps.queries import order_steps
from tests.features.custom_steps.addresses import BERGEN, VIENNA
from tests.kit.shop.shop import Shop

DONE, RUN, UNDO = StepResult.done(), "run o1:step:erp:1", "undo o1:step:erp:1"
TWO_DAYS = timedelta(days=2)


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        yield shop
        assert shop.violations() == []


def complete(shop, name="erp", **options):
    return shop.do(c.CompleteStep("o1", name=name, **options)).status


def picking(shop):
    return [number for number, parcel in shop.view("o1").fulfillments.items() if parcel.picking]


def cancel(shop, **options):
    shop.do(c.CancelOrder("o1", **options))


@pytest.mark.parametrize(
    ("point", "blocked"),
    [
        ("authorize", "AuthorizationStarted"),
        ("allocate", "FulfillmentPlanned"),
        ("dispatch", "LabelStarted"),
        ("close", "OrderClosed"),
    ],
)
def test_an_order_waits_at_the_point_until_the_step_is_completed(shop, point, blocked):
    shop.add_step(before=point)
    shop.submit()
    shop.ship()
    assert (shop.statuses(), shop.items(), blocked in shop.event_types("o1")) == (["waiting"], [], False)
    assert complete(shop) == "applied"
    assert blocked in shop.event_types("o1")
    shop.ship()
    assert (shop.closed("o1"), len(shop.calls), shop.is_idle()) == (True, 1, True)


def test_an_order_that_needs_no_step_has_no_step_event(shop):
    shop.add_step(when=lambda order: "b2b" in order.tags)
    shop.submit()
    assert (picking(shop), [name for name in shop.event_types("o1") if "CustomStep" in name]) == ([1], [])
    with pytest.raises(CommandRefused, match="has no step 'erp'; its steps: none"):
        complete(shop)


def test_later_steps_and_the_undo_get_a_steps_data(shop):
    shop.add_step(result=StepResult.done({"number": "SO-7"}))
    shop.add_step("engrave", before="dispatch", undo=None)
    shop.submit()
    order = shop.orders["run"]
    assert (order.results, order.parcel, order.warehouse, order.customer) == (
        {"erp": {"number": "SO-7"}},
        1,
        "north",
        None,
    )
    assert [(line.sku, line.quantity, line.amount) for line in order.lines] == [("cup", 3, 1000), ("pot", 1, 3000)]
    cancel(shop)
    assert (shop.calls[2:], shop.orders["undo"].results) == ([UNDO], {"erp": {"number": "SO-7"}})
    assert (shop.statuses(), shop.closed("o1")) == (["cancelled", "cancelled"], True)


def test_an_early_signal_ends_the_wait_but_not_the_call(shop):
    shop.add_step()
    shop.place("o1")
    assert [complete(shop, data={"n": 1}), complete(shop), complete(shop, data={"n": 1})] == [
        "applied",
        *["no_change"] * 2,
    ]
    assert (shop.calls, picking(shop)) == ([RUN], [1])
    for other in ({"data": {"n": 2}}, {"refused": "no"}):
        with pytest.raises(CommandRefused, match="already done"):
            complete(shop, **other)


@pytest.mark.parametrize("command", [c.CompleteStep("o1", name="epr"), c.SkipStep("o1", name="epr", note="not needed")])
def test_a_signal_before_the_steps_are_planned_says_that_its_name_is_unchecked(shop, command):
    shop.add_step()
    shop.place("o1")
    assert "no step named epr" in shop.do(command).notice
    assert (shop.statuses(), picking(shop)) == (["waiting"], [])
    assert shop.do(c.CompleteStep("o1", name="erp")).notice == ""


def test_a_signal_during_the_call_is_kept(shop):
    def answer_first():
        shop.handler.execute(c.CompleteStep("o1", name="erp"), actor="erp")
        raise TimeoutError

    shop.add_step()
    shop.replies["run"] = [answer_first]
    shop.submit()
    assert (shop.calls, shop.statuses(), picking(shop)) == ([RUN], ["done"], [1])


def test_a_signal_after_a_cancellation_is_too_late(shop):
    shop.add_step()
    shop.submit()
    cancel(shop)
    assert (complete(shop), shop.calls, shop.amounts("voids")) == ("too_late", [RUN, UNDO], [4499])


def test_a_step_that_has_not_started_is_neither_run_nor_undone(shop):
    shop.add_step("approval", before="authorize", run=None, undo=None, timeout=TWO_DAYS)
    shop.add_step()
    shop.add_step("invoice", before="close")
    shop.submit()
    cancel(shop)
    assert (shop.calls, shop.closed("o1"), shop.is_idle()) == ([], True, True)


def test_the_undo_waits_for_a_call_that_is_in_progress(shop):
    def cancel_meanwhile():
        shop.handler.execute(c.CancelOrder("o1"), actor="staff")
        assert "undo" not in {job.key.step for job in shop.store.runs()}
        raise TimeoutError

    shop.add_step()
    shop.replies["run"] = [cancel_meanwhile]
    shop.submit()
    assert (shop.calls, shop.closed("o1")) == ([RUN, UNDO], True)


def test_a_failing_call_is_a_dead_letter_with_the_users_error_and_is_still_undone(shop):
    shop.add_step()
    shop.replies["run"] = [KeyError("customer"), SystemExit(1), KeyError("customer")]
    shop.submit()
    [error] = shop.dead_letters().values()
    assert ("`run` of the step erp raised KeyError at custom_steps.py:" in error, shop.calls) == (True, [RUN] * 3)
    cancel(shop)
    assert (shop.calls[3:], shop.closed("o1"), shop.is_idle()) == ([UNDO], True, True)


@pytest.mark.parametrize("reply", [None, TimeoutError(), StepResult.refused("too late")])
def test_a_cancelled_order_waits_for_an_undo_that_is_skipped_during_its_call(shop, reply):
    def skip_meanwhile():
        shop.handler.execute(c.SkipStep("o1", name="erp", note="takes too long"), actor="staff")
        meanwhile.extend(shop.statuses())
        if isinstance(reply, Exception):
            raise reply
        return reply

    meanwhile = []
    shop.add_step()
    shop.replies["undo"] = [skip_meanwhile]
    shop.submit()
    cancel(shop)
    assert meanwhile == ["undoing"]  # which keeps the order open
    assert (shop.calls, shop.closed("o1"), shop.is_idle()) == ([RUN, UNDO], True, True)


def test_the_next_run_waits_for_an_undo_that_is_skipped_during_its_call(shop):
    def skip_meanwhile():
        shop.handler.execute(c.SkipStep("o1", name="erp", note="takes too long"), actor="staff")
        jobs.extend(job.key.step for job in shop.store.runs())

    jobs = []
    shop.add_step()
    shop.replies["run"] = [StepResult.refused("no credit")]
    shop.replies["undo"] = [skip_meanwhile]
    shop.submit()
    shop.do(c.RetryStep("o1", name="erp"))
    assert ("undo" in jobs, "custom" in jobs) == (True, False)
    assert (shop.calls, shop.statuses()) == ([RUN, UNDO, "run o1:step:erp:2"], ["waiting"])


def test_a_failing_undo_keeps_only_the_order_open_until_it_is_skipped(shop):
    shop.add_step(before="dispatch")
    shop.replies["undo"] = [StepResult.refused("already engraved")]
    shop.submit()
    cancel(shop)
    assert list(shop.dead_letters().values()) == [
        "Poison: `undo` of the step erp was refused: \u2039already engraved\u203a"
    ]
    assert (shop.closed("o1"), shop.amounts("voids"), shop.stock().available()) == (False, [4499], 3)
    shop.do(c.SkipStep("o1", name="erp", note="scrapped by hand"))
    assert (shop.closed("o1"), shop.is_idle()) == (True, True)


@pytest.mark.parametrize("reply", [lambda: None, StepResult.done([1]), StepResult.done({"a": object()})])
def test_an_invalid_result_never_counts_as_done(shop, reply):
    shop.add_step()
    shop.replies["run"] = [reply]
    shop.submit()
    assert (len(shop.dead_letters()), picking(shop)) == (1, [])
    shop.do(c.SkipStep("o1", name="erp", note="entered by hand"))
    assert (shop.dead_letters(), picking(shop), shop.statuses()) == ({}, [1], ["skipped"])


def test_a_refused_step_needs_attention_and_can_run_again(shop):
    shop.add_step(result=DONE)
    shop.replies["run"] = [StepResult.refused("unknown\ncustomer")]
    shop.submit()
    assert (shop.items(), order_steps(shop.view("o1"))[0].reason) == (["step-erp-0-1-refused"], "unknown customer")
    shop.do(c.RetryStep("o1", name="erp"))
    assert (shop.calls, shop.items(), picking(shop)) == ([RUN, UNDO, "run o1:step:erp:2"], [], [1])


@pytest.mark.parametrize(
    ("action", "status", "items", "parcels", "late"),
    [
        ("hold", "timed_out", ["step-erp-0-1-timed_out"], [], "applied"),
        ("continue", "skipped", [], [1], "too_late"),
        ("cancel", "cancelled", [], [], "too_late"),
    ],
)
def test_a_timeout_takes_the_configured_action(shop, action, status, items, parcels, late):
    shop.add_step(timeout=TWO_DAYS, on_timeout=action)
    shop.submit()
    shop.advance(days=1)
    assert shop.statuses() == ["waiting"]
    shop.advance(days=1)
    assert (shop.statuses(), shop.items(), picking(shop), complete(shop)) == ([status], items, parcels, late)
    assert (shop.items(), picking(shop), UNDO in shop.calls) == (
        [],
        [] if action == "cancel" else [1],
        action == "cancel",
    )


def test_no_step_starts_while_the_order_is_held(shop):
    shop.add_step("approval", before="authorize", run=None, undo=None, timeout=TWO_DAYS)
    shop.add_step()
    shop.submit()
    shop.do(c.HoldOrder("o1", name="legal"))
    complete(shop, "approval")
    assert shop.calls == []
    shop.do(c.ReleaseOrder("o1", name="legal"))
    assert shop.calls == [RUN]


def test_a_new_address_in_the_same_country_repeats_only_steps_that_received_it(shop):
    shop.add_step(personal_data=True)
    shop.add_step("credit", undo=None)
    shop.submit()
    shop.do(c.ChangeAddress("o1", address=BERGEN))
    assert (shop.calls[2:], shop.statuses()) == ([UNDO, "run o1:step:erp:2"], ["waiting"] * 2)
    assert shop.orders["run"].customer.ship_to == BERGEN != shop.orders["undo"].customer.ship_to
    assert complete(shop, step_key="o1:step:erp:1") == "too_late"
    assert [complete(shop, step_key="o1:step:erp:2"), complete(shop, "credit")] == ["applied"] * 2
    assert picking(shop) == [1]


def test_a_new_country_repeats_a_finished_check_and_adds_the_steps_that_now_apply(shop):
    shop.add_step(result=DONE)
    shop.add_step("export", before="authorize", when=lambda order: order.country != "NO")
    shop.submit()
    assert picking(shop) == [1]
    shop.do(c.ChangeAddress("o1", address=VIENNA))
    assert (picking(shop), sorted(shop.calls[1:])) == ([], ["run o1:step:export:1", UNDO])
    complete(shop, "export")
    assert (picking(shop), shop.calls[-1], shop.orders["run"].country) == ([1], "run o1:step:erp:2", "AT")


def test_backordered_stock_serves_other_orders_during_a_wait(shop):
    shop.add_step(when=lambda order: order.country == "AT")
    shop.do(c.AdjustStock("north", "pot", -1, reason="broken"))
    shop.submit()
    shop.do(c.ChangeAddress("o1", address=VIENNA))
    shop.receive("pot", 1)
    shop.work()
    assert (shop.stock("pot").available(), picking(shop)) == (1, [])
    complete(shop)
    assert picking(shop) == [1, 2]


def test_a_parcel_that_is_split_during_a_wait_gets_one_run_for_each_part(shop):
    shop.add_step(before="dispatch")
    shop.submit()
    shop.receive("pot", 1, "south")
    shop.do(c.AdjustStock("north", "pot", -1, reason="broken"))
    assert sorted(shop.calls[1:]) == ["run o1+1:step:erp:2", "run o1+2:step:erp:1", "undo o1+1:step:erp:1"]
    with pytest.raises(CommandRefused, match="choose one of 1, 2"):
        complete(shop)
    complete(shop, step_key="o1+2:step:erp:1")
    assert picking(shop) == [2]
    shop.ship()
    cancel(shop)
    assert (shop.calls[4:], shop.closed("o1")) == (["undo o1+1:step:erp:2"], True)


def test_a_partial_cancellation_repeats_an_unfinished_step_only(shop):
    shop.add_step("credit", before="authorize", result=DONE)
    shop.add_step()
    shop.submit()
    cancel(shop, lines={1: 2})
    assert shop.calls[1:] == [RUN, UNDO, "run o1:step:erp:2"]
    assert [[line.quantity for line in shop.orders[action].lines] for action in ("undo", "run")] == [[3, 1], [1, 1]]


def test_orders_keep_their_steps_when_the_setting_changes(shop):
    shop.add_step("approval", before="authorize", run=None, undo=None, timeout=TWO_DAYS)
    shop.add_step()
    shop.submit()
    shop.steps.clear()
    shop.add_step("new")
    complete(shop, "approval")
    assert (shop.statuses(), shop.calls, picking(shop)) == (["done", "planned"], [], [])


def test_a_failing_when_stops_only_its_order(shop):
    shop.add_step(when=lambda order: {"o2": False}[order.order_id])
    shop.submit()
    shop.submit("o2")
    [error] = shop.dead_letters().values()
    assert "`when` of the step erp raised KeyError at test_lifecycle.py:" in error
    assert (shop.view("o1").order.risk, shop.view("o2").fulfillments[1].picking) == (None, True)


def test_skipping_the_undo_of_a_repeated_step_says_that_the_step_runs_again(shop):
    shop.add_step(result=StepResult.refused("no credit"))
    shop.replies["undo"] = [StepResult.refused("unknown order")]
    shop.submit()
    shop.do(c.RetryStep("o1", name="erp"))
    notices = [shop.do(c.SkipStep("o1", name="erp", note="entered manually")).notice for _ in range(2)]
    assert (["only the undo was skipped" in notice for notice in notices], picking(shop)) == ([True, False], [1])
