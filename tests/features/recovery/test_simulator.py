"""Restores with services that look up calls by key, after the keys have expired."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from orderwright import commands as c
from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, Unavailable
from orderwright.domain.order import HoldReason, Service, SettledElsewhere
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.hold_descriptions import hold_advice, hold_cause
from orderwright.domain.process.core.restore import RESUBMISSION_PERIOD
from orderwright.domain.process.payments.refund_limits import refund_limit
from orderwright.infrastructure.gateways.offline_adapters import ManualLabelCarrier
from tests.features.recovery.dead_letters import confirm
from tests.kit.orders import CUPS, POT, eur
from tests.kit.shop.restorable import FOREVER_S, STRIPE

ONE_ORDER = {"authorizations": 1, "captures": 1, "labels": 1, "scans": 1}


def cause(shop, order_id="o1"):
    return hold_cause(shop.view(order_id), HoldReason.RECOVERY)


def test_an_order_that_was_open_in_the_backup_is_not_charged_or_shipped_again(open_shop, restore):
    shop = open_shop()
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    restore(shop, backup)
    assert shop.view("o1").order.closed == "delivered"
    assert shop.effects() == ONE_ORDER
    assert (shop.stock("pot").on_hand, shop.differences(), shop.violations()) == (9, [], [])


def test_a_resubmitted_order_is_not_charged_or_shipped_again(open_shop, restore):
    shop = open_shop()
    backup = shop.back_up()
    shop.submit()
    restore(shop, backup)
    shop.submit()
    assert shop.view("o1").order.closed == "delivered"
    assert shop.effects() == ONE_ORDER
    assert (shop.differences(), shop.violations()) == ([], [])


@pytest.mark.parametrize(("key", "emails"), [("old", 1), ("new", 2)], ids=["same link", "changed link"])
def test_a_resubmitted_order_repeats_its_emails_only_if_its_link_has_changed(open_shop, key, emails):
    shop = open_shop()
    shop.use(shop.router, CustomerLinks(base_url="https://orders.shop.example", keys=("old",)))
    backup = shop.back_up()
    shop.submit()
    sent = len(shop.ledger("mails"))
    shop.restore(backup, after=timedelta(minutes=5))
    shop.use(shop.router, CustomerLinks(base_url="https://orders.shop.example", keys=(key,)))
    shop.recover()
    shop.submit()
    assert (shop.effects(), shop.dead_letters()) == (ONE_ORDER, {})
    assert len(shop.ledger("mails")) == sent * emails > 0


def test_a_listed_order_is_recognized_however_late_it_is_resubmitted(open_shop):
    shop = open_shop()
    backup = shop.back_up()
    shop.submit()
    shop.restore(backup)
    assert shop.recover()["o1"][0] == "lost"
    shop.clock.advance(2 * RESUBMISSION_PERIOD)
    shop.submit()
    shop.submit("new")
    assert shop.closed("o1", "new")
    assert shop.repeated_keys() == []
    assert "RecoveryChecked" not in shop.event_types("new")


@pytest.mark.slow
@pytest.mark.parametrize("policy", [Policy(), Policy(sender="service")], ids=["carrier", "warehouse service"])
@pytest.mark.parametrize("has_ledger", [True, False])
def test_a_backup_from_any_moment_of_an_order_leads_to_the_same_result(open_shop, restore, policy, has_ledger):
    shop = open_shop(policy, has_ledger=has_ledger)
    shop.submit()
    effects, original = shop.effects(), shop.store
    for head in shop.commit_positions():
        shop.store = original
        restore(shop, (head, shop.clock.now))
        if shop.view("o1").order.placed is None:
            continue
        assert (shop.view("o1").order.closed, shop.effects(), shop.differences()) == ("delivered", effects, []), head


def test_a_cancelled_backorder_is_held_instead_of_shipping_unpaid(open_shop, restore):
    shop = open_shop(pots=0)
    shop.place_lines("o1", POT)
    shop.work()
    backup = shop.back_up()
    shop.do(c.CancelOrder("o1"))
    restore(shop, backup)
    shop.receive("pot", 1)
    shop.work()
    assert shop.holds() == ["RECOVERY"]
    assert "may have been cancelled" in cause(shop)
    assert f"authorization voided ({shop.ledger('voids')[0]['reference']})" in cause(shop)
    assert hold_advice(shop.view("o1"), HoldReason.RECOVERY)[1][0].name == "cancel_order"
    assert shop.differences() == []

    shop.do(c.CancelOrder("o1"))
    assert (shop.view("o1").order.closed, shop.effects()) == ("cancelled", {"authorizations": 1, "voids": 1})


def test_releasing_an_order_whose_authorization_was_voided_authorizes_it_again(open_shop, restore):
    shop = open_shop(pots=0)
    shop.place_lines("o1", POT)
    shop.work()
    backup = shop.back_up()
    shop.do(c.CancelOrder("o1"))
    restore(shop, backup)
    shop.receive("pot", 1)
    shop.work()
    shop.release()
    assert (shop.view("o1").order.closed, shop.amounts("captures"), shop.differences()) == ("delivered", [3499], [])


@pytest.mark.parametrize("has_ledger", [True, False])
def test_a_lost_refund_is_recorded_and_a_new_one_gets_another_key(open_shop, has_ledger):
    shop = open_shop(has_ledger=has_ledger)
    shop.submit()
    backup = shop.back_up()
    shop.do(c.RefundOrder("o1", amount=500))
    shop.restore(backup, after=timedelta(minutes=1))
    assert shop.recover() == {"o1": ("recorded", f"EUR 5.00 refunded ({shop.ledger('refunds')[0]['reference']})")}
    assert (refund_limit(shop.view("o1")), shop.items()) == (3999, [])

    shop.do(c.RefundOrder("o1", amount=500), key="another")
    assert (shop.amounts("refunds"), shop.repeated_keys(), shop.differences()) == ([500, 500], [], [])


def test_a_refund_that_was_approved_in_the_backup_is_paid_once(open_shop, restore):
    shop = open_shop()
    shop.submit()
    shop.handler.execute(c.RefundOrder("o1", amount=500), actor="staff")
    backup = shop.back_up()
    shop.work()
    restore(shop, backup)
    assert shop.view("o1").payment.refunds[1].is_done()
    assert (shop.amounts("refunds"), shop.differences(), shop.violations()) == ([500], [], [])


def test_a_new_refund_waits_for_confirmation_if_the_worker_finds_a_lost_one(open_shop):
    shop = open_shop()
    shop.submit()
    backup = shop.back_up()
    shop.do(c.RefundOrder("o1", amount=500))
    shop.restore(backup)
    shop.do(c.RefundOrder("o1", amount=500))
    assert "EUR 5.00 refunded" in shop.dead_letters()["o1/refund/1/1"]
    assert shop.amounts("refunds") == [500]

    confirm(shop, "o1/refund/1/1")
    assert (shop.amounts("refunds"), shop.repeated_keys(), shop.differences()) == ([500, 500], [], [])


def test_a_repeated_return_asks_about_its_lost_refund(open_shop):
    shop = open_shop()
    shop.submit()
    backup = shop.back_up()
    shop.take_back("o1", [(2, 1)])
    shop.restore(backup)
    shop.recover()
    with pytest.raises(CommandRefused, match="refund"):
        shop.take_back("o1", [(2, 1)])
    shop.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund", earlier_refunds="deduct"))
    assert (shop.amounts("refunds"), shop.stock("pot").on_hand) == ([3000], 10)


def test_a_repeated_replacement_does_not_ship_again(open_shop, restore):
    shop = open_shop()
    shop.submit()
    backup = shop.back_up()
    shop.take_back("o1", [(2, 1)], "replace")
    effects = shop.effects()
    restore(shop, backup)
    replacement = shop.take_back("o1", [(2, 1)], "replace").replacement_id
    assert (shop.view(replacement).order.closed, shop.effects()) == ("delivered", effects)


def test_goods_from_a_lost_delivery_are_held_and_then_not_shipped_again(open_shop, restore):
    shop = open_shop(pots=0)
    shop.submit()
    backup = shop.back_up()
    shop.receive("pot", 1)
    shop.work()
    effects = shop.effects()
    restore(shop, backup)
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    assert "a stock delivery may have been lost" in cause(shop)
    assert "EUR 30.00 captured for parcel 2" in cause(shop)
    assert shop.differences() == []

    shop.receive("pot", 1)
    shop.release()
    assert (shop.view("o1").order.closed, shop.effects(), shop.stock("pot").on_hand) == ("delivered", effects, 0)
    shop.do(c.RefundOrder("o1"))
    assert (sum(shop.amounts("refunds")), shop.differences()) == (4499, [])


def test_a_lost_partial_cancellation_is_neither_shipped_nor_charged(open_shop, restore):
    shop = open_shop()
    shop.place("o1")
    backup = shop.back_up()
    shop.do(c.CancelOrder("o1", lines=[(2, 1)]))
    restore(shop, backup)
    assert shop.holds() == ["RECOVERY"]

    shop.do(c.CancelOrder("o1", lines=[(2, 1)]))
    shop.release()
    assert (shop.view("o1").order.closed, shop.effects()) == ("partially_delivered", ONE_ORDER)
    assert (shop.amounts("captures"), shop.stock("pot").on_hand, shop.differences()) == ([1499], 10, [])


@pytest.mark.parametrize("inquiry_ttl_s", [FOREVER_S, None], ids=["lookups work", "lookups expired"])
def test_a_release_records_the_parcels_that_have_left(open_shop, inquiry_ttl_s):
    shop = open_shop(pots=0, inquiry_ttl_s=inquiry_ttl_s)
    shop.submit("earlier", lines=(CUPS,), total=eur(1499))
    backup = shop.back_up()
    shop.receive("pot", 1)
    shop.submit()
    effects = shop.effects()
    shop.restore(backup)
    shop.recover()
    shop.submit()
    assert "Parcel 1 has shipped" in hold_advice(shop.view("o1"), HoldReason.RECOVERY)[0]

    shop.release()  # the operator has not repeated the delivery, so the pot becomes a second parcel
    shop.receive("pot", 1)
    shop.work()
    assert [parcel.handed_over for parcel in shop.view("o1").fulfillments.values()] == [True, True]
    assert (shop.effects(), shop.differences(), shop.stock("pot").on_hand) == (effects, [], 0)


@pytest.mark.parametrize("pots_in_backup", [1, 0], ids=["recorded by the check", "recorded after the release"])
def test_a_release_replaces_a_cancelled_pick_and_a_refunded_label(open_shop, pots_in_backup):
    shop = open_shop(Policy(sender="service"), pots=pots_in_backup, pick_ms=3_600_000)
    backup = shop.back_up()
    shop.receive("pot", 1)
    shop.place_lines("o1", POT)
    shop.work()
    shop.do(c.CancelOrder("o1"))
    shop.work()
    shop.restore(backup)
    shop.recover()
    shop.place_lines("o1", POT)
    shop.work()
    assert shop.holds() == ["RECOVERY"]

    shop.receive("pot", 1)
    shop.release()
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    assert shop.dead_letters() == {}
    first, second = (label["tracking"] for label in shop.ledger("labels"))
    picks = [(pick["tracking"], bool(pick["shipped_at"])) for pick in shop.ledger("picks")]
    assert picks == [(first, False), (second, True)]


@pytest.mark.parametrize("payment", ["prepaid", "checkout"])
def test_neither_a_release_nor_another_check_guesses_the_contents_of_a_lost_parcel(open_shop, payment):
    shop = open_shop(STRIPE, pots=0)
    backup, token = shop.back_up(), shop.token(payment)
    shop.submit(payment_token=token)
    shop.restore(backup)
    shop.receive("pot", 1)
    shop.submit(payment_token=token)
    for _ in range(2):
        shop.release()
        shop.recover()
        assert (shop.holds(), shop.view("o1").handed_over()) == (["RECOVERY"], set())
    assert [row["units"] for row in shop.ledger("labels")] == [3]


def test_a_parcel_that_now_contains_more_than_was_shipped_needs_a_report(open_shop):
    shop = open_shop(pots=0)
    backup = shop.back_up()
    shop.submit()
    shop.restore(backup)
    shop.receive("pot", 1)
    shop.submit()
    shop.release()
    assert hold_advice(shop.view("o1"), HoldReason.RECOVERY)[1][0].name == "report_shipped"
    assert shop.effects() == ONE_ORDER

    shop.do(c.ShipParcel("o1", parcel=1, lines=[(1, 3)], tracking=shop.ledger("labels")[0]["tracking"]))
    shop.release()
    assert ([row["units"] for row in shop.ledger("labels")], shop.amounts("captures")) == ([3, 1], [1499, 3000])


def test_calls_that_workers_repeated_before_the_recovery_are_reported(open_shop):
    shop = open_shop(pots=0)
    shop.place_lines("o1", POT)
    shop.work()
    backup = shop.back_up()
    shop.receive("pot", 2)
    shop.submit("lost")
    shop.restore(backup)
    undetected, shop.store.restore = shop.store.restore, None
    shop.receive("pot", 2)
    shop.submit("lost")
    assert shop.view("o1").payment.capture_failed

    shop.store.restore = undetected
    assert {name: result for name, (result, _) in shop.recover().items()} == {"o1": "recorded", "lost": "repeated"}
    assert shop.view("o1").payment.captured_total() == 3499


def test_a_different_order_with_a_reused_id_is_held(open_shop, restore):
    shop = open_shop()
    backup = shop.back_up()
    shop.submit()
    restore(shop, backup)
    shop.place_lines("o1", CUPS)
    shop.work()
    assert "another order with the same ID" in cause(shop)
    assert (shop.view("o1").fulfillments, shop.effects()) == ({}, ONE_ORDER)


def test_cancelling_an_order_that_has_shipped_after_the_backup_needs_confirmation(open_shop):
    shop = open_shop(pots=0)
    shop.place_lines("o1", POT)
    shop.work()
    backup = shop.back_up()
    shop.receive("pot", 1)
    shop.work()
    shop.restore(backup)
    shop.do(c.CancelOrder("o1"))
    assert "parcel 1 handed over" in shop.dead_letters()["o1/cancel/0/2"]
    assert shop.amounts("refunds") == []


def test_staff_do_not_ship_a_parcel_again_whose_payment_was_captured(open_shop):
    shop = open_shop(Policy(sender="person"))
    shop.submit()
    backup = shop.back_up()
    shop.do(c.ShipParcel("o1", parcel=1))
    shop.restore(backup)
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    parcel = shop.view("o1").fulfillments[1]
    assert (parcel.handed_over, parcel.picking, shop.amounts("captures")) == (True, False, [4499])


@pytest.mark.parametrize("changes", [{}, {"service": Service.PICK_UP}], ids=["manual label", "pickup"])
def test_a_manual_shipment_that_no_provider_would_show_is_held_only_after_a_confirmed_restore(open_shop, changes):
    shop = open_shop(Policy(sender="person"))
    shop.use(replace(shop.router, carrier=ManualLabelCarrier()))
    shop.submit(settled=(SettledElsewhere(by="marketplace", amount=4499),), **changes)
    shop.submit("unpaid", **changes)
    shop.restore(shop.back_up())
    shop.work()
    assert shop.holds() == []

    assert shop.recover() == {
        "o1": ("review", "staff may have shipped the goods after the backup, which no provider would show")
    }


def test_staff_can_report_the_shipment_of_a_resubmitted_order_that_no_provider_knows(open_shop):
    shop = open_shop(Policy(sender="person"))
    shop.use(replace(shop.router, carrier=ManualLabelCarrier()))
    ordered_at = shop.clock.now
    shop.restore(shop.back_up())
    shop.recover()
    shop.submit(settled=(SettledElsewhere(by="marketplace", amount=4499),), ordered_at=ordered_at)
    assert shop.holds() == ["RECOVERY"]
    shop.do(c.ShipParcel("o1", tracking="T1"))
    shop.release()
    assert (shop.view("o1").has_unshipped_goods(), shop.stock("pot").on_hand) == (False, 9)


def test_a_failover_that_lost_nothing_holds_no_order(open_shop):
    shop = open_shop(pots=0, pending_share=1.0, pending_ms=20_000)
    shop.submit()
    shop.restore(shop.back_up(), after=timedelta(seconds=30))
    shop.world.services.behave(pending_share=0.0)
    shop.receive("pot", 2)
    shop.submit("new")
    shop.clock.advance(timedelta(minutes=1))
    shop.work()
    assert shop.closed("o1", "new")
    assert (shop.dead_letters(), shop.differences(), shop.violations()) == ({}, [], [])
    assert "HoldPlaced" not in shop.event_types("o1") + shop.event_types("new")


def test_a_check_waits_for_the_carrier_without_using_attempts(open_shop):
    shop = open_shop()
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    shop.restore(backup)

    def unavailable(_request):
        raise Unavailable("connection refused")

    shop.router.carrier.inquire = unavailable
    for _ in range(10):
        shop.clock.advance(timedelta(minutes=1))
        shop.work()
    assert (shop.dead_letters(), shop.view("o1").payment.authorizations) == ({}, 0)

    del shop.router.carrier.inquire
    shop.clock.advance(timedelta(minutes=1))
    shop.work()
    assert (shop.view("o1").order.closed, shop.effects()) == ("delivered", ONE_ORDER)


def test_a_dry_run_reports_the_same_and_stores_nothing(open_shop):
    shop = open_shop()
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    shop.submit("lost")
    shop.restore(backup)
    head, preview = shop.store.head(), shop.recover(dry_run=True)
    assert shop.store.head() == head
    assert {order_id: result for order_id, (result, _) in preview.items()} == {"o1": "recorded", "lost": "lost"}
    assert shop.recover() == preview
    assert shop.recover() == {"lost": preview["lost"]}


def test_an_open_order_of_an_erased_customer_is_held(open_shop):
    shop = open_shop(pots=0)
    shop.submit()
    shop.restore(shop.back_up())
    assert "erased" in shop.recover(erased={"o1"})["o1"][1]


class TestExpiredLookups:
    """The services have forgotten their keys altogether."""

    @pytest.fixture
    def shop(self, open_shop, request):
        shop = open_shop(inquiry_ttl_s=None, has_ledger=getattr(request, "param", True))
        shop.submit("earlier")
        shop.place("o1")
        backup = shop.back_up()
        shop.work()
        shop.submit("lost")
        shop.restore(backup)
        return shop

    def test_workers_refuse_to_act_until_an_operator_recovers(self, shop):
        effects = shop.effects()
        shop.submit("lost")
        assert all("run `orderwright recover`" in reason for reason in shop.dead_letters().values())
        assert set(shop.dead_letters()) == {"o1/recover/0/1", "lost/recover/0/1"}

        shop.recover()
        shop.work()
        assert (shop.dead_letters(), shop.effects()) == ({}, effects)

    def test_a_capture_in_the_ledger_shows_that_the_parcel_has_shipped(self, shop):
        effects = shop.effects()
        assert {name: result for name, (result, _) in shop.recover().items()} == {"o1": "recorded", "lost": "lost"}
        shop.submit("lost")
        shop.clock.advance(shop.policy.unheard_of)
        shop.work()
        assert shop.closed("o1", "lost")
        assert (shop.effects(), shop.differences(), shop.stock("pot").on_hand) == (effects, [], 7)
        shop.submit("new")
        assert shop.closed("new")

    @pytest.mark.parametrize("shop", [False], indirect=True)
    def test_without_a_ledger_open_orders_are_held_and_the_operator_is_warned(self, shop):
        assert "payment gateway no longer reports" in shop.recover()["o1"][1]
        assert shop.recovery.cannot_recognize_lost_orders(shop.store.restore)


@pytest.mark.parametrize(
    ("service", "request_type", "answer"),
    [
        ("payments", outside.VoidPayment, outside.PaymentVoided(reference="void")),
        ("carrier", outside.HandOverParcel, outside.ParcelAccepted(scan_id="scan", at=datetime.now(UTC))),
    ],
)
def test_a_lookup_that_ignores_its_key_leaves_the_order_unchecked(open_shop, service, request_type, answer):
    shop = open_shop()
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    shop.restore(backup)
    adapter = getattr(shop.router, service)
    by_key = adapter.inquire
    answers = [answer] * 200
    adapter.inquire = lambda request: answers.pop() if isinstance(request, request_type) else by_key(request)

    result, detail = shop.recover()["o1"]
    assert result == "unchecked"
    assert "a key that it never received" in detail
    shop.work()
    assert list(shop.dead_letters().values()) == [f"Incident: {detail}"]
    assert shop.effects() == ONE_ORDER


def test_a_lookup_that_finds_a_label_for_every_parcel_leaves_the_order_unchecked(open_shop):
    shop = open_shop()
    shop.place("o1")
    backup = shop.back_up()
    shop.work()
    shop.restore(backup)
    answers = [outside.Refused(code="unknown_parcel")] * 2000
    shop.router.carrier.inquire = lambda request: answers.pop() if request.key.endswith(":label:1") else None
    assert shop.recover()["o1"][0] == "unchecked"
