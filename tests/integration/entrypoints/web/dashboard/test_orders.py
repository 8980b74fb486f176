"""Dashboard order list, order detail and order actions."""

import csv
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright import Client, commands
from orderwright.application.back_office.orders.commands import HoldOrder
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.submission.schema import OrderSubmission
from orderwright.application.pipeline.submission.to_event import to_placed
from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.domain.order import HoldReason
from orderwright.domain.payment import Authorized, CapturedExternally, RefundedExternally
from orderwright.domain.personal import CustomerIdentity
from orderwright.domain.values import Money
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.entrypoints.web.dashboard.orders import price_breakdown
from tests.kit.corpus import document
from tests.kit.orders import CUPS
from tests.kit.postgres.projections import catch_up
from tests.kit.postgres.stores import make_key_store
from tests.kit.program import order_line
from tests.kit.shop.pipeline import PostgresPipeline, drive
from tests.kit.web.browser import Browser


def last_event(shop: PostgresPipeline, order_id: str, kind: str) -> Any:
    """Return the order's latest event of this type."""
    events = [recorded.event for recorded in shop.store.read_orders([order_id])]
    return [event for event in events if type(event).__name__ == kind][-1]


def test_order_list_marks_stuck_orders_and_applies_filters(
    shop: PostgresPipeline, database: str, admin: Browser
) -> None:
    shop.place("fine", "held")
    shop.handler.execute(HoldOrder("held"), key="1", actor="ada")
    catch_up(database)
    everything = admin.page("/orders").text
    assert "fine" in everything
    assert "hold: other" in everything
    assert "fine" not in admin.page("/orders?stuck=1").text
    assert "fine" not in admin.page("/orders?stage=held&hold=OTHER").text
    assert "held" not in admin.page("/orders?id_prefix=fi&payment=").text.partition("Placed")[2]
    assert "Unknown stage" in admin.page("/orders?stage=nonsense", 409).text


def test_order_list_filters_by_sku(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    shop.place("cups", "held")
    shop.place_lines("tea", replace(CUPS, sku="tea%2Fgreen"))
    shop.handler.execute(HoldOrder("held"), key="1", actor="ada")
    catch_up(database)
    listed = admin.page("/orders?sku=cup").text.partition("Placed")[2]
    assert "cups" in listed
    assert "hold: other" in listed
    assert "tea" not in listed
    assert "tea" in admin.page("/orders?sku=tea/green").text.partition("Placed")[2]
    assert "cups" not in admin.page("/orders?sku=cup&stuck=1").text.partition("Placed")[2]
    assert "No matching orders" in admin.page("/orders?sku=cu").text


def test_email_search_keeps_the_email_address_out_of_the_url(
    shop: PostgresPipeline, database: str, admin: Browser
) -> None:
    shop.place("hers", "other")
    [key] = make_key_store(shop.store).get_or_create_keys(
        [CustomerIdentity(customer_id="c-79", email="grace@example.com")]
    )
    catch_up(database)
    shop.store.sql("UPDATE order_summary_v1 SET customer_id = %s WHERE order_id = 'hers'", key.owner)
    found = admin.post("/find", {"email": " Grace@example.com"})
    assert found.headers["Location"] == f"/orders?customer={key.owner}"
    page = admin.follow(found)
    assert "hers" in page
    assert "other" not in page.partition("Placed")[2]
    assert "No orders found" in admin.follow(admin.post("/find", {"email": "eve@example.com"}))


def test_payment_tokens_are_shown_only_with_personal_data_and_not_after_erasure(
    shop: PostgresPipeline, database: str, admin: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    with Client.connect(database, by="test") as client:
        client.submit(document(order_id="o1", payment={"token": "cus_first/pm_1"}))
        client.execute(commands.ChangePaymentToken("o1", token="cus_second/pm_2"))

    def outputs() -> list[str]:
        cli = [
            CliRunner()
            .invoke(app, ["orders", name, "o1", "--json"], env={"DATABASE_URL": database}, catch_exceptions=False)
            .stdout
            for name in ("show", "timeline")
        ]
        return [admin.page("/order/o1?reveal=1&events=all").text, *cli]

    assert "cus_" not in admin.page("/order/o1?events=all").text
    assert all("cus_first" in text and "cus_second" in text for text in outputs()[:2])
    shop.store.person_keys.destroy([shop.view("o1").order.placed.customer])
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:  # without cached keys
        dashboard = Dashboard(runtime)
        admin = Browser(dashboard).open_startup_link(dashboard)
        assert not [text for text in outputs() if "cus_" in text or "PaymentTokenChanged" not in text]


def test_order_page_hides_the_customer_id_of_storage_format_1(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1")
    assert not shop.view("o1").order.placed.person.owner
    assert '"customer": "sealed"' in admin.page("/order/o1?events=all").text


def test_order_page_shows_the_blocking_reason(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("dead")
    shop.world.faults[outside.AssessRisk] = [Poison("nonsense")]
    shop.wake(shop.worker(), "dead")
    drive(shop, lambda: bool(shop.store.dead_letters()))
    page = admin.page("/order/dead").text
    assert "Orderwright could not check the order, and has stopped trying." in page
    assert "Poison" not in page.partition("Timeline")[0]
    assert "Poison: nonsense" in admin.page("/order/dead?events=all").text.partition("Timeline")[0]
    shop.place("new")
    assert "Next step: check the order" in admin.page("/order/new").text
    shop.store.sql("UPDATE step_runs SET due_at = due_at - interval '1 h'")
    assert "Waiting for 1 h to check the order: processing is delayed" in admin.page("/order/new").text


def test_order_page_shows_an_open_circuit_breaker(shop: PostgresPipeline, runtime: Runtime, admin: Browser) -> None:
    shop.place("o1")
    runtime.breakers.control().force("risk", State.OPEN, duration=None, who="cli:ada", why="they called")
    page = admin.page("/order/o1").text
    assert "Waiting to check the order, because requests to the risk service are paused." in page
    assert "they called" in admin.page("/order/o1?events=all").text


def test_order_ids_with_special_characters_have_a_page(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("2025%2F1", "%231001")
    assert "Order 2025/1" in admin.page("/order/2025/1").text
    assert "Order #1001" in admin.page("/order/%231001").text
    assert "there is no order" in admin.page("/order/none", 409).text


def test_hold_and_release_record_actor_and_note(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1")
    held = admin.submit("/order/o1", "/hold/", reason="INCORRECT_ADDRESS", note="no such street")
    assert "The order is on hold." in admin.follow(held)
    placed = last_event(shop, "o1", "HoldPlaced")
    assert (placed.reason, placed.by, placed.note) == ("INCORRECT_ADDRESS", "web", "no such street")
    assert "On hold (incorrect address)" in admin.page("/order/o1").text
    assert "This hold is released." in admin.follow(admin.submit("/order/o1", "/release/", note="asked"))
    assert last_event(shop, "o1", "HoldReleased").by == "web"


def test_holds_can_expire_and_are_released_individually(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1")
    for days, status in (("2", 303), ("2", 303), ("3", 409)):  # the same form, whose deadline is later each time
        assert admin.submit("/order/o1", "/hold/", id="a" * 32, reason="OTHER", days=days).status_code == status
    admin.submit("/order/o1", "/hold/", reason="INCORRECT_ADDRESS")
    until = next(event.event.until for event in shop.store.read_orders(["o1"]) if hasattr(event.event, "until"))
    assert timedelta(days=1.9) < until - shop.store.now() < timedelta(days=2.1)
    assert admin.submit("/order/o1", "/hold/", reason="OTHER", days="-1").status_code == 409
    assert 'id="error-reason"' in admin.submit("/release/o1", "/release/").text
    assert "This hold is released" in admin.follow(admin.submit("/release/o1", "/release/", reason="OTHER"))
    assert "On hold (incorrect address)" in admin.page("/order/o1").text


def test_a_named_hold_is_released_only_by_its_name(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1")
    admin.submit("/order/o1", "/hold/", reason="OTHER", name="legal")
    admin.submit("/order/o1", "/hold/", reason="OTHER")
    assert 'id="error-name"' in admin.submit("/order/o1", "/hold/", reason="OTHER", name="Legal Team").text
    assert all(f"On hold ({label})" in admin.page("/order/o1").text for label in ("legal: other", "other"))
    assert "still on hold: legal." in admin.follow(admin.submit("/release/o1", "/release/", reason="OTHER"))
    assert "This hold is released." in admin.follow(admin.submit("/order/o1", "/release/"))
    assert not shop.view("o1").order.holds


def test_a_listed_hold_does_not_repeat_its_badge(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    shop.place("o1")
    admin.submit("/order/o1", "/hold/", reason="INCORRECT_ADDRESS")
    catch_up(database)
    assert "o1 On hold (incorrect address)" in admin.page("/attention").text


def test_lost_parcel_needs_attention_until_dismissed(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    shop.world.services.behave(transit_ms=86_400_000)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "Captured" in shop.event_types("o1"), wake_ready_jobs=True)
    assert "Parcel 1 was lost." in admin.follow(admin.submit("/order/o1", "/parcel/1/o1", outcome="lost"))
    assert last_event(shop, "o1", "Undelivered").fate == "lost"
    catch_up(database)
    assert "Needs attention: lost or returned (1)" in admin.page("/pipeline").text
    assert 'id="error-reason"' in admin.submit("/attention", "/dismiss/").text
    assert "Dismissed." in admin.follow(admin.submit("/attention", "/dismiss/", note="replacement sent"))
    catch_up(database)
    assert "Nothing needs attention" in admin.page("/attention").text


def test_resubmitted_form_is_idempotent(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1")
    form = {"id": "0" * 32, "reason": "staff", "scope": "lines", "line-1": "1"}
    assert "Cancellation requested" in admin.follow(admin.post("/cancel/o1", form))
    assert "already submitted" in admin.follow(admin.post("/cancel/o1", form))
    assert last_event(shop, "o1", "CancellationRequested").units[0].quantity == 1


def test_paid_order_can_be_refunded_by_amount_or_line(shop: PostgresPipeline, admin: Browser) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    page = admin.page("/order/o1?events=all").text
    assert "This order is complete." in page
    assert "took " in page
    assert [link for link in admin.page("/order/o1").links if link.endswith("/o1")] == [
        "/create-return/o1",
        "/resolve-parcel/1/o1",
        "/refund/o1",
        "/warehouse/parcel/1/o1",
        "/parcel/1/o1",
        "/shipped/1/o1",
        "/contact/o1",
    ]
    assert "Email sent parcel 1 shipped" in page
    rejected = admin.submit("/order/o1", "/refund/", scope="amount", amount_major="many")
    assert rejected.status_code == 409
    assert "Refund requested" in admin.follow(
        admin.submit("/order/o1", "/refund/", scope="amount", amount_major="5.00")
    )
    assert "Refund requested" in admin.follow(
        admin.submit("/order/o1", "/refund/", earlier_refunds="ignore", **{"scope": "lines", "line-1": "1"})
    )
    assert "€5.00" in admin.page("/order/o1").text


def test_unpaid_parcel_can_be_marked_paid_elsewhere(
    shop: PostgresPipeline, admin: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    call = shop.world.call

    def reject_captures(request: outside.Request, **options: Any) -> outside.Answer:
        is_capture = isinstance(request, outside.CapturePayment)
        return outside.Refused(code="expired") if is_capture else call(request, **options)

    monkeypatch.setattr(shop.world, "call", reject_captures)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "CaptureFailed" in shop.event_types("o1"), wake_ready_jobs=True)
    assert "Shipped but not paid" in admin.get("/order/o1").text.partition('class="status ')[2][:300]
    write_off = admin.review("/order/o1", "/collect/", resolution="written_off", note="a loss")
    assert "Written off <dd>from €0.00 to €44.99" in write_off.text
    assert "Recorded as paid elsewhere. You confirmed: Mark as paid elsewhere and settle €44.99." in admin.follow(
        admin.submit("/order/o1", "/collect/", resolution="elsewhere", note="a transfer")
    )
    assert last_event(shop, "o1", "ParcelSettled").by == "web"


def test_staff_record_the_payment_of_a_declined_order(
    shop: PostgresPipeline, make_dashboard: Any, database: str
) -> None:
    dashboard = make_dashboard(payment_url="https://shop.example/pay/{order}")
    admin = Browser(dashboard).open_startup_link(dashboard)
    shop.world.services.behave(soft_decline_share=1)
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "HoldPlaced" in shop.event_types("o1"), wake_ready_jobs=True)
    catch_up(database)
    assert "The customer can pay at https://shop.example/pay/o1" in admin.page("/attention").text
    refused = admin.submit("/order/o1", "/record-payment/", amount_major="40")
    assert "€44.99 is due; collect or pay back the difference" in refused.text
    page = admin.follow(admin.submit("/attention", "/record-payment/", amount_major="44.99"))
    assert "recorded that the customer paid €44.99 another way" in page
    assert "Record payment" not in page


def test_staff_find_retry_and_stop_a_declined_renewal(shop, database, admin):
    shop.world.services.behave(soft_decline_share=1, soft_recovery_share=0)
    shop.place("o1", retry_days=(1, 3), channel="renewal", tags=("tea",))
    shop.place("o2", channel="web")
    shop.worker()
    drive(shop, lambda: all("HoldPlaced" in shop.event_types(name) for name in ("o1", "o2")), wake_ready_jobs=True)
    catch_up(database)
    listed = admin.page("/orders?decline_code=insufficient_funds&channel=renewal&tag=tea").links
    assert ("/order/o1" in listed, "/order/o2" in listed) == (True, False)
    assert "Next retry" in admin.page("/order/o1").text

    assert "being tried again" in admin.follow(admin.submit("/order/o1", "/retry-payment/"))
    drive(shop, lambda: shop.event_types("o1").count("HoldPlaced") == 2, wake_ready_jobs=True)
    page = admin.follow(admin.submit("/order/o1", "/stop-retries/"))
    assert ("(stopped)" in page, "Next retry" in page, "Retry payment" in page) == (True, False, True)


def test_address_change_is_validated_and_redacted(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1")
    address = {"name": "Grace", "street": "Wall Street 8", "city": "New York", "country": "Nowhere"}
    assert admin.submit("/order/o1", "/address/", **address).status_code == 409
    moved = admin.submit("/order/o1", "/address/", **{**address, "country": "US"}, note="she has moved")
    assert "the new address" in admin.follow(moved)
    for text in ("Wall Street 8", "she has moved"):
        assert text not in admin.page("/order/o1").text + admin.page("/order/o1?events=all").text
        assert text in admin.page("/order/o1?reveal=1").text


@pytest.mark.parametrize(
    "text", ["<script>alert(1)</script>", "'\"><img src=x onerror=alert(1)>", "\u202eevil", "{{ 7 * 7 }}" * 80]
)
def test_order_note_is_escaped(shop: PostgresPipeline, admin: Browser, text: str) -> None:
    shop.place("o1", note=text)
    response = admin.get("/order/o1?reveal=1").text
    assert "<script>alert" not in response
    assert "<img src=x" not in response
    assert "\u202e" not in response
    assert "49" * 80 not in response
    assert text.replace("\u202e", "\\u202e") in admin.page("/order/o1?reveal=1").text


def test_one_search_box_finds_orders_prefixes_and_skus(shop, database, admin):
    shop.place("W-1", "W-12")
    catch_up(database)
    targets = {" w-1 ": "/order/W-1", "#W-12": "/order/W-12"}
    targets |= {"W-": "/orders?id_prefix=W-&term=W-", "cup": "/orders?sku=cup&term=cup"}
    assert {text: admin.post("/search", {"search": text}).headers["Location"] for text in targets} == targets
    assert "No order ID, tracking number or SKU matches" in admin.follow(admin.post("/search", {"search": "x" * 100}))


def test_date_range_is_inclusive_and_applies_to_the_export(shop, database, admin, make_dashboard):
    shop.place("%3D1")
    catch_up(database)
    shop.store.sql("UPDATE order_summary_v1 SET placed_at = '2026-03-01 23:30Z'")
    day = "from=2026-03-01&to=2026-03-01"
    assert "=1" in admin.page(f"/orders?{day}").text
    berlin = make_dashboard(time_zone="Europe/Berlin")
    assert "No matching orders" in Browser(berlin).open_startup_link(berlin).page(f"/orders?{day}").text
    [_, row] = csv.reader(admin.get(f"/orders.csv?{day}").text.splitlines())
    assert (row[0], row[7]) == ("'=1", "44.99")
    assert len(admin.get("/orders.csv?from=2026-03-02").text.splitlines()) == 1
    assert 'id="error-to"' in admin.get("/orders?from=2026-03-02&to=2026-03-01").text


@pytest.mark.parametrize(("discount", "shipping_tax"), [(100, 0), (100, 40), (700, 0)])
def test_price_breakdown_shows_the_submitted_amounts(discount, shipping_tax):
    raw = order_line(1, shipping=490, tax=95, shipping_tax=shipping_tax, discount=discount, total=1085 - discount)
    placed = to_placed(OrderSubmission.model_validate_json(raw), datetime.now(UTC))
    shipping = ("Shipping, including tax", 530) if shipping_tax else ("Shipping", 490)
    tax = ("Tax added to the items", 55) if shipping_tax else ("Tax", 95)
    assert price_breakdown(placed) == [("Subtotal", 500), shipping, ("Discount", -discount), tax]


def test_order_page_shows_captures_and_refunds_made_at_the_provider(shop, admin):
    shop.place("o1")
    common = {"payment": "pi_1", "at": shop.store.now()}
    events = [
        CapturedExternally(
            capture_id="o1+e1+0", amount=Money(amount=4499, currency="EUR"), from_authorization=0, **common
        ),
        RefundedExternally(reference="re_1", amount=Money(amount=500, currency="EUR"), **common),
    ]
    stored = [("payment-o1", event) for event in events]
    shop.store.append([AppendRequest(lock="o1", expected={"payment-o1": 0}, events=stored, meta=Meta(command_id="1"))])
    page = " ".join(admin.page("/order/o1").text.split())
    assert "Net paid €39.99 Charge at provider €44.99 Refund at provider €5.00" in page


def test_an_amount_and_the_shipping_of_a_prepaid_order_can_be_refunded_before_it_ships(shop, admin):
    shop.place("o1")
    now, total = shop.store.now(), Money(amount=4499, currency="EUR")
    prepaid = Authorized(key="o1:authorize:1", reference="pi_1", taken="pi_1", amount=total, expires_at=now, at=now)
    stored = [("payment-o1", prepaid)]
    shop.store.append([AppendRequest(lock="o1", expected={"payment-o1": 0}, events=stored, meta=Meta(command_id="1"))])
    form = admin.page("/refund/o1").text
    assert "An amount, up to €44.99" in form
    assert "Everything" not in form
    admin.follow(admin.submit("/order/o1", "/refund/", scope="amount", amount_major="5.00"))
    page = admin.follow(admin.submit("/order/o1", "/refund/", scope="lines", shipping="on", earlier_refunds="ignore"))
    assert [refund.amount() for refund in shop.view("o1").payment.refunds.values()] == [500, 499]
    assert "Not yet refunded €9.99" in " ".join(page.split())
    assert "Shipping" not in admin.page("/refund/o1").text


def test_releasing_a_refunded_order_needs_confirmation(shop, admin):
    shop.place("o1")
    now, total = shop.store.now(), Money(amount=4499, currency="EUR")
    events = [
        Authorized(key="k", reference="pi_1", taken="pi_1", amount=total, expires_at=now, at=now),
        RefundedExternally(payment="pi_1", reference="re_1", amount=total, at=now),
    ]
    stored = [("payment-o1", event) for event in events]
    shop.store.append([AppendRequest(lock="o1", expected={"payment-o1": 0}, events=stored, meta=Meta(command_id="1"))])
    shop.handler.execute(HoldOrder("o1", reason=HoldReason.PAYMENT_REVIEW), actor="ada")
    page = " ".join(admin.page("/order/o1").text.split())
    assert "Paid at checkout €44.99" in page
    assert "Net paid €0.00" in page
    review = admin.review("/order/o1", "/release/")
    assert "Release the hold and ship goods worth €44.99 unpaid" in review.text
    assert shop.view("o1").order.holds
    assert "This hold is released." in admin.follow(admin.confirm(review))
    assert not shop.view("o1").order.holds
