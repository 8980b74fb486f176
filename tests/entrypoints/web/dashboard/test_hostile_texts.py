"""Whatever shops, customers and services wrote stays text, on every page."""

from urllib.parse import quote

from msgspec.structs import replace

from orderwright.domain import keys, outside
from orderwright.domain.errors import Poison
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from tests.domain.examples import CUPS
from tests.entrypoints.web.dashboard.browser import Browser
from tests.infrastructure.postgres.projections.read_side import catch_up
from tests.support.shop import PostgresShop, drive

EVIL = "'\"><script>x</script>{{ 7 * 7 }}"


def test_no_page_runs_what_somebody_wrote(shop: PostgresShop, database: str, here: Browser) -> None:
    order_id, sku = keys.encode_id(EVIL), keys.encode_id(f"{EVIL}2")
    shop.receive(sku)
    shop.place_lines(order_id, replace(CUPS, sku=sku, name=EVIL), note=f"\u202e{EVIL}")
    shop.world.faults[outside.AssessRisk] = [Poison(f"\u202e{EVIL}")]
    shop.wake(shop.worker(), order_id)
    drive(shop, lambda: bool(shop.store.dead_letters()))
    catch_up(database)
    seen = 0
    for route in ROUTES:
        if route.method == "GET":
            path = route.path.replace("<key:order_id>", quote(EVIL, safe="")).replace("<int:letter_id>", "1")
            for address in (path.replace("<int:number>", "1"), f"{path}?open=1&q=&begins={quote(EVIL, safe='')}"):
                text = here.get(address).text
                assert "<script>x" not in text, address
                assert "\u202e" not in text, address
                seen += "&lt;script&gt;x" in text
    assert seen >= 8
