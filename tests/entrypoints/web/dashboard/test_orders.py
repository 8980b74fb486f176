"""Dashboard order list, order detail and order actions."""

from datetime import timedelta
from typing import Any

import pytest
from msgspec.structs import replace

from orderwright.application.breakers.model import State
from orderwright.application.commands.orders import HoldOrder
from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.bootstrap import Runtime
from tests.domain.examples import CUPS
from tests.entrypoints.web.dashboard.browser import Browser
from tests.infrastructure.postgres.projections.helpers import catch_up
from tests.infrastructure.postgres.stores import make_key_store
from tests.support.shop import PostgresShop, drive


def last_event(shop: PostgresShop, order_id: str, kind: str) -> Any:
    """Return the order's latest event of this type."""
    events = [recorded.event for recorded in shop.store.read_orders([order_id])]
    return [event for event in events if type(event).__name__ == kind][-1]


def test_order_list_marks_stuck_orders_and_applies_filters(shop: PostgresShop, database: str, admin: Browser) -> None:
    shop.place("fine", "held")
    shop.handler.execute(HoldOrder("held"), key="1", actor="ada")
    catch_up(database)
    everything = admin.page("/orders").text
    assert "fine" in everything
    assert "hold OTHER" in everything
    assert "fine" not in admin.page("/orders?stuck=1").text
    assert "fine" not in admin.page("/orders?stage=held&hold=OTHER").text
    assert "held" not in admin.page("/orders?id_prefix=fi&payment=").text.partition("Placed")[2]
    assert "unknown stage" in admin.page("/orders?stage=nonsense", 409).text


def test_order_list_filters_by_sku(shop: PostgresShop, database: str, admin: Browser) -> None:
    shop.place("cups", "held")
    shop.place_lines("tea", replace(CUPS, sku="tea%2Fgreen"))
    shop.handler.execute(HoldOrder("held"), key="1", actor="ada")
    catch_up(database)
    listed = admin.page("/orders?sku=cup").text.partition("Placed")[2]
    assert "cups" in listed
    assert "hold OTHER" in listed
    assert "tea" not in listed
    assert "tea" in admin.page("/orders?sku=tea/green").text.partition("Placed")[2]
    assert "cups" not in admin.page("/orders?sku=cup&stuck=1").text.partition("Placed")[2]
    assert "No matching orders" in admin.page("/orders?sku=cu").text


def test_email_search_keeps_the_email_address_out_of_the_url(shop: PostgresShop, database: str, admin: Browser) -> None:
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


def test_order_page_shows_the_blocking_reason(shop: PostgresShop, admin: Browser) -> None:
    shop.place("dead", "new")
    shop.world.faults[outside.AssessRisk] = [Poison("nonsense")]
    shop.wake(shop.worker(), "dead")
    drive(shop, lambda: bool(shop.store.dead_letters()))
    page = admin.page("/order/dead").text
    assert "Blocked: failed once to assess the fraud risk" in page
    assert "nonsense" in page
    assert "Queued: the next free worker will assess the fraud risk" in admin.page("/order/new").text
    shop.store.sql("UPDATE step_runs SET due_at = due_at - interval '1 h'")
    assert "Waiting for 1 h to assess the fraud risk: no worker has claimed the job" in admin.page("/order/new").text


def test_order_page_shows_an_open_circuit_breaker(shop: PostgresShop, runtime: Runtime, admin: Browser) -> None:
    shop.place("o1")
    runtime.breakers.control().force("risk", State.OPEN, duration=None, who="cli:ada", why="they called")
    page = admin.page("/order/o1").text
    assert "Waiting to assess the fraud risk: the circuit breaker for the risk service is open" in page
    assert "they called" in page


def test_order_ids_with_special_characters_have_a_page(shop: PostgresShop, admin: Browser) -> None:
    shop.place("2025%2F1", "%231001")
    assert "Order 2025/1" in admin.page("/order/2025/1").text
    assert "Order #1001" in admin.page("/order/%231001").text
    assert "there is no order" in admin.page("/order/none", 409).text


def test_hold_and_release_record_actor_and_note(shop: PostgresShop, admin: Browser) -> None:
    shop.place("o1")
    held = admin.submit("/order/o1", "/hold/", reason="INCORRECT_ADDRESS", note="no such street")
    assert "The order is on hold." in admin.follow(held)
    placed = last_event(shop, "o1", "HoldPlaced")
    assert (placed.reason, placed.by, placed.note) == ("INCORRECT_ADDRESS", "web", "no such street")
    assert "On hold (incorrect address)" in admin.page("/order/o1").text
    assert "The order is released." in admin.follow(admin.submit("/order/o1", "/release/", note="asked"))
    assert last_event(shop, "o1", "HoldReleased").by == "web"


def test_holds_can_expire_and_are_released_individually(shop: PostgresShop, admin: Browser) -> None:
    shop.place("o1")
    admin.submit("/order/o1", "/hold/", reason="OTHER", days="2")
    admin.submit("/order/o1", "/hold/", reason="INCORRECT_ADDRESS")
    until = next(event.event.until for event in shop.store.read_orders(["o1"]) if hasattr(event.event, "until"))
    assert timedelta(days=1.9) < until - shop.store.now() < timedelta(days=2.1)
    assert admin.submit("/order/o1", "/hold/", reason="OTHER", days="-1").status_code == 409
    assert "This hold is released" in admin.follow(admin.submit("/order/o1", "/release/", reason="OTHER"))
    assert "On hold (incorrect address)" in admin.page("/order/o1").text


def test_operator_records_a_lost_parcel(shop: PostgresShop, admin: Browser) -> None:
    shop.world.services.behave(transit_ms=86_400_000)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "Captured" in shop.event_types("o1"), woken=True)
    assert "Parcel 1 was lost." in admin.follow(admin.submit("/order/o1", "/parcel/1/o1", outcome="lost"))
    assert last_event(shop, "o1", "Undelivered").fate == "lost"


def test_resubmitted_form_is_idempotent(shop: PostgresShop, admin: Browser) -> None:
    shop.place("o1")
    form = {"id": "0" * 32, "reason": "staff", "scope": "lines", "line-1": "1"}
    assert "Cancellation requested" in admin.follow(admin.post("/cancel/o1", form))
    assert "already submitted" in admin.follow(admin.post("/cancel/o1", form))
    assert last_event(shop, "o1", "CancellationRequested").units[0].quantity == 1


def test_paid_order_can_be_refunded_by_amount_or_line(shop: PostgresShop, admin: Browser) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), woken=True)
    page = admin.page("/order/o1").text
    assert "Finished (" in page
    assert "email sent: parcel 1 shipped" in page
    rejected = admin.submit("/order/o1", "/refund/", scope="amount", amount="many")
    assert rejected.status_code == 409
    assert "Refund requested" in admin.follow(admin.submit("/order/o1", "/refund/", scope="amount", amount="5.00"))
    assert "Refund requested" in admin.follow(
        admin.submit("/order/o1", "/refund/", **{"scope": "lines", "line-1": "1"})
    )
    assert "EUR 5.00" in admin.page("/order/o1").text


def test_unpaid_parcel_can_be_marked_paid_elsewhere(
    shop: PostgresShop, admin: Browser, monkeypatch: pytest.MonkeyPatch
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
    drive(shop, lambda: "CaptureFailed" in shop.event_types("o1"), woken=True)
    assert "Shipped but not paid" in admin.get("/order/o1").text.partition('class="status ')[2][:300]
    assert "Recorded as paid elsewhere. Effect: settle EUR 44.99." in admin.follow(
        admin.submit("/order/o1", "/collect/", resolution="elsewhere", note="a transfer")
    )
    assert last_event(shop, "o1", "ParcelSettled").by == "web"


def test_address_change_is_validated_and_redacted(shop: PostgresShop, admin: Browser) -> None:
    shop.place("o1")
    address = {"name": "Grace", "street": "Wall Street 8", "city": "New York", "country": "Nowhere"}
    assert admin.submit("/order/o1", "/address/", **address).status_code == 409
    moved = admin.submit("/order/o1", "/address/", **{**address, "country": "US"}, note="she has moved")
    assert "the new address" in admin.follow(moved)
    for text in ("Wall Street 8", "she has moved"):
        assert text not in admin.page("/order/o1").text
        assert text in admin.page("/order/o1?reveal=1").text


@pytest.mark.parametrize(
    "text", ["<script>alert(1)</script>", "'\"><img src=x onerror=alert(1)>", "\u202eevil", "{{ 7 * 7 }}" * 80]
)
def test_order_note_is_escaped(shop: PostgresShop, admin: Browser, text: str) -> None:
    shop.place("o1", note=text)
    response = admin.get("/order/o1?reveal=1").text
    assert "<script>alert" not in response
    assert "<img" not in response
    assert "\u202e" not in response
    assert "49" * 80 not in response
    assert text.replace("\u202e", "\\u202e") in admin.page("/order/o1?reveal=1").text
