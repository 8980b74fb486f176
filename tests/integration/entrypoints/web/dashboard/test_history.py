"""Past states of an order, report downloads and the time zone in the dashboard."""

import csv
import re

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from tests.kit.orders import CUPS
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser


@pytest.fixture
def events(shop):
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.handler.execute(HoldOrder("o1", note="a private note"), key="1", actor="ada")
    shop.handler.execute(ReleaseOrder("o1"), key="2", actor="ada")
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: shop.closed("o1"))
    return shop.store.read_orders(["o1"])


def test_every_event_links_to_a_redacted_page_without_actions(events, admin, runtime):
    street = runtime.queries.order_detail.get("o1", personal_data=True).person["ship_to"]["street"]
    links = re.findall(r'href="(/order/o1\?as_of=\d+)"', admin.get("/order/o1?events=all").text)
    assert len(links) == len(events)
    for link in links:
        main = admin.get(link).text.partition("<main")[2]
        assert "Past state" in main
        assert set(re.findall(r'href="/(\w+)', main)) == {"order"}
        assert not [text for text in (street, "a private note", "<form", "data-live") if text in main]
    assert street in admin.page(f"{links[-1]}&reveal=1").text


def test_the_timeline_tells_the_story_as_text_and_links_to_all_events(shop, admin):
    shop.place_lines("o1", replace(CUPS, name='<i>"Чашка"</i>'))
    shop.handler.execute(CancelOrder("o1", lines={1: 1}, note="a private note"), actor="web:<b>ada")
    story = admin.get("/order/o1").text.partition('id="timeline"')[2]
    assert (
        "&lt;b&gt;ada</bdi></b> asked to cancel 1 \N{MULTIPLICATION SIGN} &lt;i&gt;&#34;Чашка&#34;&lt;/i&gt;" in story
    )
    assert not [text for text in ("web:", "OrderPlaced", "ship-partial", "a private note") if text in story]
    assert 'href="/order/o1?events=all#timeline">Show all events' in story


def test_the_page_shows_what_the_event_changed(events, admin):
    position = next(recorded.position for recorded in events if type(recorded.event).__name__ == "Captured")
    text = admin.page(f"/order/o1?as_of={position}").text
    assert re.search(r"Payment\s*authorized\s*paid", text)
    assert re.search(r"Captured\s*none\s*€44.99", text)
    assert "did not exist yet" in admin.page("/order/o1?as_of=2020-01-01", 409).text


@pytest.mark.usefixtures("events")
def test_pages_and_downloads_use_the_time_zone(make_dashboard):
    dashboard = make_dashboard(time_zone="Asia/Tokyo")
    admin = Browser(dashboard).open_startup_link(dashboard)
    times = re.findall(r'<time datetime="[\d-]+T(\d\d:\d\d):\d\d(.*?)">(.*?)</time>', admin.get("/order/o1").text)
    assert {offset for _, offset, _ in times} == {"+09:00"}
    assert all(f", {clock}" in shown for clock, _, shown in times)
    [row] = csv.DictReader(admin.get("/reports?report=payments&from=2020-01-01").text.splitlines())
    assert (row["order_id"], row["net"], row["recorded_at"][-6:]) == ("o1", "44.99", "+09:00")
    [sale] = csv.DictReader(admin.get("/reports?report=sales&from=2020-01-01").text.splitlines())
    assert (sale["total"], sale["tax"], sale["payment_method"]) == (row["net"], "", "gateway")
    assert 'id="error-from"' in admin.get("/reports?report=payments&from=soon").text
