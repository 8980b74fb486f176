"""People with an aim, in a real browser."""

from collections.abc import Callable, Iterator

import pytest
from selenium.webdriver import Chrome, Keys
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from tests.browser.person import Person
from tests.browser.shop import GATEWAY_MISCOUNTS, RISK_IS_DOWN, Shop, open_shop
from tests.servers.chromium import chromium, required_chromium
from tests.waiting import await_that

WORDS = "seven ochre kettles sing"
LONG = "LONG-" + 55 * "W"

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("chromium")]


@pytest.fixture(scope="module")
def browser() -> Iterator[Chrome]:
    with chromium(required_chromium()) as browser:
        yield browser


@pytest.fixture(scope="module")
def shop(browser: Chrome, module_database: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with open_shop(tmp_path_factory.mktemp("shop"), module_database) as shop:
        yield shop


@pytest.fixture
def person(browser: Chrome, shop: Shop) -> Person:
    """At the machine itself, at the address that was printed."""
    person = Person(browser, shop.address)
    person.begins()
    return person


@pytest.fixture
def sign_in(shop: Shop, person: Person, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[Role], None]]:
    """As somebody who is called by his role. When he is gone, the printed address opens again."""
    monkeypatch.setattr("orderwright.application.support.logs.configure", lambda **_: None)
    added: list[Role] = []

    def users(*arguments: str) -> None:
        done = CliRunner().invoke(app, ["users", *arguments], input=f"{WORDS}\n", env={"DATABASE_URL": shop.database})
        assert done.exit_code == 0, done.output

    def sign_in(role: Role) -> None:
        users("add", role, "--role", role)
        added.append(role)
        person.begins()
        person.signs_in(role, WORDS)

    yield sign_in
    for role in added:
        users("remove", role)


@pytest.fixture
def every_page(shop: Shop) -> list[str]:
    """The addresses of all pages, with something on each that is too long to fit."""
    if not shop.rows("SELECT 1 FROM order_summary_v1 WHERE order_id = %s", LONG):
        shop.sells(LONG, sku=LONG)
        shop.sells("DEAD", outside=RISK_IS_DOWN)
    [(letter,)] = shop.rows("SELECT id FROM dead_letters WHERE order_id = 'DEAD'")
    parts = {"<key:order_id>": LONG, "<int:letter_id>": str(letter), "<int:number>": "1"}
    paths = [route.path for route in ROUTES if route.method == "GET"]
    for part, value in parts.items():
        paths = [path.replace(part, value) for path in paths]
    return [*paths, f"/order/{LONG}?open=1", "/there-is-no-such-page"]


def test_the_order_that_does_not_move_is_found_and_mended(shop: Shop, person: Person) -> None:
    shop.sells("WEB-1")
    shop.sells("WEB-2", outside=RISK_IS_DOWN)
    person.begins()
    person.ticks("stuck only")
    person.presses("Show")
    assert "WEB-1" not in person.awaits("dead letter of risk")
    person.follows("WEB-2")
    person.awaits("Blocked: failed once to assess the fraud risk. An operator must review the dead letter.")
    person.follows("Decide about it")
    person.types("their service is back", "What has changed")
    person.presses("Try again")
    person.awaits("It was tried again")
    person.follows("WEB-2")
    person.awaits("Waiting for the warehouse to ship parcel 1.")
    [retried] = shop.rows("SELECT data->>'by' FROM events WHERE stream = 'process-WEB-2' AND type = 'StepRetried'")
    assert retried == ("web",)


def test_a_hundred_dead_letters_are_tried_again_and_somebody_stops_half_way(shop: Shop, person: Person) -> None:
    def letters(state: str) -> int:
        [(count,)] = shop.rows("SELECT count(*) FROM dead_letters WHERE step = 'authorize' AND state = %s", state)
        return int(count)

    shop.sells(*(f"MANY-{number}" for number in range(100)), outside=GATEWAY_MISCOUNTS, sku="CUP")
    person.follows("Dead letters")
    person.follows("100 letters")
    person.types("their gateway is mended", "Why")
    person.types("100", "Type 100 to go on")
    person.presses("Decide about all")
    person.awaits("of 100 letters are done")
    await_that(lambda: letters("retried") > 10)
    person.presses("Stop")
    await_that(person.button("Go on").is_enabled)
    done = letters("retried")
    assert 10 < done < 100
    assert f"{done} of 100 letters are done" in person.reads()
    person.follows("Dead letters that are left")
    person.awaits(f"Decide about all {letters('open')} that match")
    assert letters("open") == 100 - done
    person.types("all is well", "Why")
    person.types(str(100 - done), f"Type {100 - done} to go on")
    person.presses("Decide about all")
    person.awaits(f"{100 - done} of {100 - done} letters are done. That was all.")
    assert (letters("retried"), letters("open")) == (100, 0)


def test_whoever_may_look_sees_the_order_but_neither_its_customer_nor_a_button_to_press(
    shop: Shop, person: Person, sign_in: Callable[[Role], None]
) -> None:
    shop.sells("SEEN")
    sign_in(Role.LOOK)
    assert "People" not in person.reads()
    person.follows("SEEN")
    person.awaits("Names and addresses are for those who may operate.")
    person.unfolds("Hold")
    assert not person.button("Hold the order").is_enabled()
    person.presses("Sign out")
    assert "SEEN" not in person.awaits("Password")


def test_whoever_may_operate_opens_the_address_and_decides_about_one_but_not_about_all(
    shop: Shop, person: Person, sign_in: Callable[[Role], None]
) -> None:
    shop.sells("OURS")
    shop.sells("DIED", outside=RISK_IS_DOWN)
    sign_in(Role.OPERATE)
    assert "People" not in person.reads()
    person.follows("OURS")
    person.follows("Open names and addresses")
    person.awaits("Berlin")
    person.unfolds("Hold")
    person.types("he called", "Why")
    person.presses("Hold the order")
    person.awaits("The order is held.", "On hold (other) until an operator releases it.")
    person.follows("Dead letters")
    assert not person.button("Decide about all").is_enabled()
    assert ("web:operate", "order OURS") in shop.rows("SELECT who, what FROM web_openings")


def test_whoever_may_administer_sees_who_may_what_and_decides_about_all(
    shop: Shop, person: Person, sign_in: Callable[[Role], None]
) -> None:
    shop.sells("LOST", outside=RISK_IS_DOWN)
    sign_in(Role.ADMINISTER)
    person.follows("People")
    person.awaits("administer administer")
    person.follows("Dead letters")
    person.types("order=LOST", "Filter")
    person.presses("Show")
    person.types("a test order", "Why")
    person.types("1", "Type 1 to go on")
    person.ticks("discard them")
    person.presses("Decide about all")
    person.awaits("1 of 1 letters are done. That was all.")
    assert shop.rows("SELECT state FROM dead_letters WHERE order_id = 'LOST'") == [("discarded",)]


def test_a_held_order_goes_on_without_a_mouse(shop: Shop, person: Person) -> None:
    shop.sells("HELD", outside={"review_share": 1.0})
    person.begins()
    person.tabs_to("To the content")
    person.keys(Keys.ENTER)
    person.tabs_to("Number begins")
    person.enters("HEL")
    person.tabs_to("HELD")
    person.enters()
    person.awaits("On hold (high risk of fraud) until an operator releases it.")
    person.tabs_to("Release")
    person.keys(Keys.ENTER)
    person.tabs_to("Why")
    person.keys("a customer of many years")
    person.tabs_to("Release the order")
    person.keys(Keys.ENTER)
    person.awaits("The order is released.", "Waiting for the warehouse to ship parcel 1.")
    person.tabs_to("Hold")
    person.keys(Keys.ENTER)
    person.tabs_to("What it waits for")
    person.keys("incorrect")
    person.tabs_to("Hold the order")
    person.keys(Keys.ENTER)
    person.awaits("On hold (incorrect address) until an operator releases it.")


@pytest.fixture
def telephone(browser: Chrome) -> Iterator[None]:
    """As wide as a small one."""
    size = {"width": 360, "height": 740, "deviceScaleFactor": 2, "mobile": True}
    browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
    yield
    browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})


def test_no_page_has_to_be_pushed_sideways_on_a_telephone(
    telephone: None, every_page: list[str], person: Person
) -> None:
    found = {}
    for path in every_page:
        person.goes_to(path)
        found[path] = person.looks("sideways()")
    assert not {path: parts for path, parts in found.items() if parts}


def test_the_warehouse_works_with_a_telephone_in_one_hand(shop: Shop, telephone: None, person: Person) -> None:
    shop.sells("P-1", "P-2", sku="MUG")
    person.follows("Warehouse")
    person.presses("It has left", beside="P-1")
    person.awaits("Parcel 1 of order P-1 has left.")
    person.unfolds("Something is missing", beside="P-2")
    person.types("1", "of 2")
    person.presses("They are missing", beside="P-2")
    person.agrees()
    person.awaits("Parcel 1 of order P-2 continues without the missing units.")
    await_that(shop.is_at_rest)
    query = "SELECT units_shipped, units_backordered FROM order_summary_v1 WHERE order_id = %s"
    assert [shop.rows(query, order_id) for order_id in ("P-1", "P-2")] == [[(2, 0)], [(0, 1)]]


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_every_text_can_be_read_by_day_and_by_night(scheme: str, every_page: list[str], person: Person) -> None:
    features = [{"name": "prefers-color-scheme", "value": scheme}]
    person.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
    found = {}
    for path in every_page:
        person.goes_to(path)
        found[path] = person.looks("faint(4.5)")
    assert not {path: texts for path, texts in found.items() if texts}
