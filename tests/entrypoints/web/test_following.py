"""What follows from hints: orders that are paid through the stand-in of Stripe, its events in any order, and a worker that hears of them."""

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from orderwright.application.commands.payments import RefundOrder
from orderwright.application.ports.webhooks import PaymentStatus, WebhookEvent
from orderwright.domain.order import HoldReason
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.gateways.inprocess import InProcessWorld
from orderwright.infrastructure.gateways.stripe import StripeGateway
from orderwright.infrastructure.gateways.stripe.client import Client
from tests.domain.examples import CUPS, an_order
from tests.entrypoints.web.conftest import Web
from tests.memory.person_keys import MemoryPersonKeys
from tests.servers.stripe import SECRET_KEY, StripeAccount
from tests.support.faulty_stores import FaultyPostgres
from tests.support.shop import Shop, _placing, drive
from tests.waiting import await_that

PaidShop = Shop[FaultyPostgres, Any]
ASKS, DENIES = "pm_card_authenticationRequired", "pm_card_createDispute"


@pytest.fixture
def shop(database: str, stripe_account: StripeAccount) -> Iterator[PaidShop]:
    client = Client(SECRET_KEY, base_url=stripe_account.url, threads=4, deadline_s=10)
    safe = EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))
    with closing(StripeGateway(client, now=stripe_account.now)) as gateway:
        world = DecryptingGateway(replace(InProcessWorld().outside(), payments=gateway), safe)
        shop = PaidShop(FaultyPostgres(database), world)
        shop.worker()
        shop.receive("cup")
        yield shop
        shop.close()
        shop.store.close()


def place(shop: PaidShop, token: str) -> int:
    """Three cups; returns what they cost."""
    placed = msgspec.structs.replace(an_order(CUPS), payment_token=token)
    shop.store.append([_placing(placed, shop.store, shop.policy)])
    return placed.total.amount


def price() -> int:
    return an_order(CUPS).total.amount


def until(shop: PaidShop, condition: Callable[[], bool]) -> None:
    drive(shop, lambda: condition() or bool(shop.store.dead_letters()), woken=True)
    assert not shop.store.dead_letters()


def waits(shop: PaidShop) -> bool:
    """The gateway has said "later", and the order is asked about in a minute."""
    return any(run.key.step == "authorize" and run.state == "ready" and run.attempts == 0 for run in shop.store.runs())


def deliver(web: Web, account: StripeAccount, *kinds: str) -> None:
    """All events, the newest first and each twice."""
    events = [event for event in account.all("event")[::-1] if event["type"].startswith(kinds or ("",))]
    for event in [*events, *events]:
        assert web.tell(event)[0] == 200
    await_that(web.all_followed)
    assert {trouble for _, _, trouble in web.hints()} <= {""}


def test_an_order_goes_on_as_soon_as_the_customer_has_shown_his_bank_that_it_is_he(
    shop: PaidShop, stripe_account: StripeAccount, web: Web
) -> None:
    payment = stripe_account.paid(price(), ASKS)
    place(shop, payment)
    until(shop, lambda: shop.names("o1").count("AuthorizationStarted") == 1 and waits(shop))
    stripe_account.acts(payment)
    deliver(web, stripe_account)
    until(shop, lambda: shop.closed("o1"))


def test_so_does_one_that_is_paid_on_a_page_of_stripe_s(
    shop: PaidShop, stripe_account: StripeAccount, web: Web
) -> None:
    item = "line_items[0][price_data]"
    fields = {"mode": "payment", f"{item}[currency]": "eur", f"{item}[unit_amount]": price()}
    session = stripe_account.post("checkout/sessions", {**fields, "payment_intent_data[capture_method]": "manual"})
    place(shop, session["id"])
    until(shop, lambda: shop.names("o1").count("AuthorizationStarted") == 1 and waits(shop))
    stripe_account.acts(session["id"])
    deliver(web, stripe_account)
    until(shop, lambda: shop.closed("o1"))


def test_a_hold_ends_when_the_customer_has_paid_after_all_and_not_before(
    shop: PaidShop, stripe_account: StripeAccount, web: Web
) -> None:
    payment = stripe_account.paid(price(), ASKS)
    stripe_account.later(hours=2)
    place(shop, payment)
    until(shop, lambda: HoldReason.AWAITING_PAYMENT in shop.view("o1").order.holds)
    deliver(web, stripe_account)
    assert HoldReason.AWAITING_PAYMENT in shop.view("o1").order.holds
    stripe_account.acts(payment)
    deliver(web, stripe_account)
    until(shop, lambda: shop.closed("o1"))
    assert shop.names("o1").count("HoldReleased") == 1


def test_a_refund_that_bounces_days_later_is_owed_again_once(
    shop: PaidShop, stripe_account: StripeAccount, web: Web
) -> None:
    place(shop, stripe_account.paid(price(), "pm_card_refundFail"))
    until(shop, lambda: shop.closed("o1"))
    shop.handler.execute(RefundOrder("o1", reason="returned"), actor="test")
    until(shop, lambda: "Refunded" in shop.names("o1"))
    stripe_account.later(days=4)
    stripe_account.get("refunds")
    deliver(web, stripe_account)
    [refund] = shop.view("o1").payment.refunds.values()
    assert {(share.state, share.code) for share in refund.shares.values()} == {("bounced", "expired_or_canceled_card")}
    assert shop.names("o1").count("RefundBounced") == 1


def test_a_service_lets_us_look_again(shop: PaidShop, stripe_account: StripeAccount, web: Web) -> None:
    place(shop, stripe_account.paid(price(), ASKS))
    until(shop, lambda: waits(shop))
    [before] = [run for run in shop.store.runs() if run.key.step == "authorize"]
    assert web.look_again("o1+1:pick:1")[0] == 200
    assert web.look_again("nobody:auth:1")[0] == 200
    await_that(web.all_followed)
    assert before in shop.store.runs()
    assert web.look_again("o1:auth:1")[0] == 200
    await_that(web.all_followed)
    [after] = [run for run in shop.store.runs() if run.key.step == "authorize"]
    assert after.due_at < before.due_at - timedelta(seconds=30)


def test_a_dispute_is_named_until_it_is_closed(shop: PaidShop, stripe_account: StripeAccount, web: Web) -> None:
    place(shop, stripe_account.paid(price(), DENIES))
    until(shop, lambda: shop.closed("o1"))
    [dispute] = stripe_account.all("dispute")
    deliver(web, stripe_account)
    assert [
        (found.state, dispute["id"] in found.why, "o1" in found.why) for found in health_checks(web.runtime).webhooks()
    ] == [
        ("ok", False, False),
        ("warn", True, True),
    ]
    stripe_account.post(f"disputes/{dispute['id']}", {"evidence[uncategorized_text]": "losing_evidence"})
    deliver(web, stripe_account)
    deliver(web, stripe_account)
    assert [found.state for found in health_checks(web.runtime).webhooks()] == ["ok"]
    assert [name for name in shop.names("o1") if name.startswith("Dispute")] == ["Disputed", "DisputeDecided"]
    assert shop.view("o1").payment.taken_back() == price()


@pytest.mark.slow
def test_while_stripe_is_away_a_hint_waits(shop: PaidShop, stripe_account: StripeAccount, web: Web) -> None:
    place(shop, stripe_account.paid(price(), DENIES))
    until(shop, lambda: shop.closed("o1"))
    [dispute] = stripe_account.all("dispute")
    stripe_account._server.site._lock.acquire()
    try:
        web.tell({"id": "evt_1", "type": "charge.dispute.created", "data": {"object": dispute}})
        tried = "SELECT 1 FROM hints WHERE trouble <> '' AND followed_at IS NULL"
        await_that(lambda: bool(shop.store.sql(tried)))
    finally:
        stripe_account._server.site._lock.release()
    await_that(web.all_followed)
    assert web.hints() == [("evt_1", "o1", "")]


def test_events_of_another_installation_change_nothing(stripe_account: StripeAccount, web: Web) -> None:
    marks = {"metadata[orderwright_order]": "elsewhere", "metadata[orderwright_key]": "k"}
    payment = stripe_account.paid(card="pm_card_refundFail", capture_method="automatic", **marks)
    stripe_account.post("refunds", {"payment_intent": payment, "metadata[orderwright_key]": "k2"})
    stripe_account.later(days=4)
    stripe_account.get("refunds")
    deliver(web, stripe_account)
    assert [found.state for found in health_checks(web.runtime).webhooks()] == ["ok"]


def test_a_mistake_of_ours_in_one_hint_holds_up_no_other(
    stripe_account: StripeAccount, web: Web, monkeypatch: pytest.MonkeyPatch
) -> None:
    payment = stripe_account.paid()
    [follower] = web.role._companions
    look_again = follower._look_again

    def spoiled(hint: WebhookEvent) -> PaymentStatus:
        if hint.id == "evt_bad":
            raise KeyError(hint.id)
        return look_again(hint)

    monkeypatch.setattr(follower, "_look_again", spoiled)
    for identity in ("evt_bad", "evt_good"):
        dispute = {"id": f"dp_{identity}", "payment_intent": payment}
        web.tell({"id": identity, "type": "charge.dispute.created", "data": {"object": dispute}})
    await_that(lambda: ("evt_good", "", "") in web.hints())
    assert ("evt_bad", "", None) in web.hints()


def test_old_hints_are_removed_and_disputes_kept_for_longer(web: Web) -> None:
    store = web.runtime.storage.store()
    with store._connection() as connection:
        connection.execute(
            """INSERT INTO hints (service, id, kind, about, payment, order_id, received_at, followed_at)
            SELECT 'stripe', d.id, d.kind, 'x', '', 'o1', now() - d.age * interval '1 day', now() FROM (VALUES
                ('new', 'refund.failed', 29), ('old', 'refund.failed', 31),
                ('dispute', 'charge.dispute.created', 100), ('ancient', 'charge.dispute.created', 200)) AS d(id, kind, age)"""
        )
    store.hints.forget()  # the role may have been quicker
    assert {identity for identity, _, _ in web.hints()} == {"new", "dispute"}
