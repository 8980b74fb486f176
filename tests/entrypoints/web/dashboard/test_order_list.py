"""Orders at the pages: the list, one order, and what is decided about it."""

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
from tests.infrastructure.postgres.projections.read_side import catch_up
from tests.infrastructure.postgres.stores import safe_of
from tests.support.shop import PostgresShop, drive


def last(shop: PostgresShop, order_id: str, kind: str) -> Any:
    """The last event of a kind."""
    events = [recorded.event for recorded in shop.store.read_orders([order_id])]
    return [event for event in events if type(event).__name__ == kind][-1]


def test_the_list_marks_what_is_stuck_and_takes_the_filters_of_the_command(
    shop: PostgresShop, database: str, here: Browser
) -> None:
    shop.place("fine", "held")
    shop.handler.execute(HoldOrder("held"), key="1", actor="ada")
    catch_up(database)
    everything = here.page("/orders").text
    assert "fine" in everything
    assert "hold OTHER" in everything
    assert "fine" not in here.page("/orders?stuck=1").text
    assert "fine" not in here.page("/orders?stage=held&hold=OTHER").text
    assert "held" not in here.page("/orders?begins=fi&payment=").text.partition("Placed")[2]
    assert "there is no stage" in here.page("/orders?stage=nonsense", 409).text


def test_orders_are_found_by_an_article_and_marked_there_as_well(
    shop: PostgresShop, database: str, here: Browser
) -> None:
    shop.place("cups", "held")
    shop.place_lines("tea", replace(CUPS, sku="tea%2Fgreen"))
    shop.handler.execute(HoldOrder("held"), key="1", actor="ada")
    catch_up(database)
    listed = here.page("/orders?article=cup").text.partition("Placed")[2]
    assert "cups" in listed
    assert "hold OTHER" in listed
    assert "tea" not in listed
    assert "tea" in here.page("/orders?article=tea/green").text.partition("Placed")[2]
    assert "cups" not in here.page("/orders?article=cup&stuck=1").text.partition("Placed")[2]
    assert "No such orders" in here.page("/orders?article=cu").text


def test_the_orders_of_an_address_are_found_without_it_in_any_address(
    shop: PostgresShop, database: str, here: Browser
) -> None:
    shop.place("hers", "other")
    [key] = safe_of(shop.store).keys_of([CustomerIdentity(customer_id="c-79", email="grace@example.com")])
    catch_up(database)
    shop.store.sql("UPDATE order_summary_v1 SET customer_id = %s WHERE order_id = 'hers'", key.owner)
    found = here.post("/find", {"email": " Grace@example.com"})
    assert found.headers["Location"] == f"/orders?customer={key.owner}"
    page = here.said(found)
    assert "hers" in page
    assert "other" not in page.partition("Placed")[2]
    assert "Nobody has ordered" in here.said(here.post("/find", {"email": "eve@example.com"}))


def test_an_order_tells_what_stops_it(shop: PostgresShop, here: Browser) -> None:
    shop.place("dead", "new")
    shop.world.faults[outside.AssessRisk] = [Poison("nonsense")]
    shop.wake(shop.worker(), "dead")
    drive(shop, lambda: bool(shop.store.dead_letters()))
    page = here.page("/order/dead").text
    assert "Blocked: failed once to assess the fraud risk" in page
    assert "nonsense" in page
    assert "Queued: the next free worker will assess the fraud risk" in here.page("/order/new").text
    shop.store.sql("UPDATE step_runs SET due_at = due_at - interval '1 h'")
    assert "Waiting for 1 h to assess the fraud risk: no worker has claimed the job" in here.page("/order/new").text


def test_an_order_says_that_its_service_is_left_alone(shop: PostgresShop, runtime: Runtime, here: Browser) -> None:
    shop.place("o1")
    runtime.breaking.control().force("risk", State.OPEN, lasting=None, who="cli:ada", why="they called")
    page = here.page("/order/o1").text
    assert "Waiting to assess the fraud risk: the circuit breaker for the risk service is open" in page
    assert "they called" in page


def test_keys_of_every_kind_have_a_page(shop: PostgresShop, here: Browser) -> None:
    shop.place("2025%2F1", "%231001")
    assert "Order 2025/1" in here.page("/order/2025/1").text
    assert "Order #1001" in here.page("/order/%231001").text
    assert "there is no order" in here.page("/order/none", 409).text


def test_a_hold_and_its_release_keep_who_said_what(shop: PostgresShop, here: Browser) -> None:
    shop.place("o1")
    held = here.send("/order/o1", "/hold/", reason="INCORRECT_ADDRESS", note="no such street")
    assert "The order is held." in here.said(held)
    placed = last(shop, "o1", "HoldPlaced")
    assert (placed.reason, placed.by, placed.note) == ("INCORRECT_ADDRESS", "web", "no such street")
    assert "On hold (incorrect address)" in here.page("/order/o1").text
    assert "The order is released." in here.said(here.send("/order/o1", "/release/", note="asked"))
    assert last(shop, "o1", "HoldReleased").by == "web"


def test_a_hold_may_end_by_itself_and_each_is_released_for_itself(shop: PostgresShop, here: Browser) -> None:
    shop.place("o1")
    here.send("/order/o1", "/hold/", reason="OTHER", days="2")
    here.send("/order/o1", "/hold/", reason="INCORRECT_ADDRESS")
    until = next(event.event.until for event in shop.store.read_orders(["o1"]) if hasattr(event.event, "until"))
    assert timedelta(days=1.9) < until - shop.store.now() < timedelta(days=2.1)
    assert here.send("/order/o1", "/hold/", reason="OTHER", days="-1").status_code == 409
    assert "This hold is released" in here.said(here.send("/order/o1", "/release/", reason="OTHER"))
    assert "On hold (incorrect address)" in here.page("/order/o1").text


def test_what_became_of_a_parcel_is_said_by_whoever_found_out(shop: PostgresShop, here: Browser) -> None:
    shop.world.inside.behave(transit_ms=86_400_000)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "Captured" in shop.names("o1"), woken=True)
    assert "Parcel 1 was lost." in here.said(here.send("/order/o1", "/parcel/1/o1", fate="lost"))
    assert last(shop, "o1", "Undelivered").fate == "lost"


def test_a_form_that_is_sent_twice_does_its_work_once(shop: PostgresShop, here: Browser) -> None:
    shop.place("o1")
    form = {"id": "0" * 32, "reason": "staff", "what": "lines", "line-1": "1"}
    assert "Cancellation requested" in here.said(here.post("/cancel/o1", form))
    assert "already submitted" in here.said(here.post("/cancel/o1", form))
    assert last(shop, "o1", "CancellationRequested").units[0].quantity == 1


def test_money_goes_back_once_it_came(shop: PostgresShop, here: Browser) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), woken=True)
    page = here.page("/order/o1").text
    assert "Finished (" in page
    assert "the customer was written to: parcel 1 is on its way" in page
    refused = here.send("/order/o1", "/refund/", what="amount", amount="many")
    assert refused.status_code == 409
    assert "Refund requested" in here.said(here.send("/order/o1", "/refund/", what="amount", amount="5.00"))
    assert "Refund requested" in here.said(here.send("/order/o1", "/refund/", **{"what": "lines", "line-1": "1"}))
    assert "EUR 5.00" in here.page("/order/o1").text


def test_somebody_decides_about_money_that_did_not_come(
    shop: PostgresShop, here: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    call = shop.world.call

    def refusing(request: outside.Request, **more: Any) -> outside.Answer:
        is_capture = isinstance(request, outside.CapturePayment)
        return outside.Refused(code="expired") if is_capture else call(request, **more)

    monkeypatch.setattr(shop.world, "call", refusing)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: "CaptureFailed" in shop.names("o1"), woken=True)
    assert "Shipped but not paid" in here.get("/order/o1").text.partition("why ")[2][:300]
    assert "Recorded as paid elsewhere. Effect: settle EUR 44.99." in here.said(
        here.send("/order/o1", "/collect/", how="elsewhere", note="a transfer")
    )
    assert last(shop, "o1", "ParcelSettled").by == "web"


def test_another_address_is_checked_as_that_of_an_order(shop: PostgresShop, here: Browser) -> None:
    shop.place("o1")
    place = {"name": "Grace", "street": "Wall Street 8", "city": "New York", "country": "Nowhere"}
    assert here.send("/order/o1", "/address/", **place).status_code == 409
    moved = here.send("/order/o1", "/address/", **{**place, "country": "US"}, note="she has moved")
    assert "the new address" in here.said(moved)
    for text in ("Wall Street 8", "she has moved"):
        assert text not in here.page("/order/o1").text
        assert text in here.page("/order/o1?open=1").text


@pytest.mark.parametrize(
    "text", ["<script>alert(1)</script>", "'\"><img src=x onerror=alert(1)>", "\u202eevil", "{{ 7 * 7 }}" * 80]
)
def test_what_people_typed_stays_text(shop: PostgresShop, here: Browser, text: str) -> None:
    shop.place("o1", note=text)
    answer = here.get("/order/o1?open=1").text
    assert "<script>alert" not in answer
    assert "<img" not in answer
    assert "\u202e" not in answer
    assert "49" * 80 not in answer
    assert text.replace("\u202e", "\\u202e") in here.page("/order/o1?open=1").text
