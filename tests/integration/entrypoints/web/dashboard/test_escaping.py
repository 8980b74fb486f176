"""Every dashboard page escapes untrusted text."""

from urllib.parse import quote

from msgspec.structs import replace

from orderwright.domain import id_encoding, outside
from orderwright.domain.errors import Poison
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from tests.kit.orders import CUPS
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import PostgresPipeline, drive
from tests.kit.web.browser import Browser

MARKUP = "'\"><script>x</script>{{ 7 * 7 }}"


def test_untrusted_text_is_escaped_on_every_page(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    order_id, sku = id_encoding.encode_id(MARKUP), id_encoding.encode_id(f"{MARKUP}2")
    shop.receive(sku)
    shop.place_lines(order_id, replace(CUPS, sku=sku, name=MARKUP), note=f"\u202e{MARKUP}")
    shop.world.faults[outside.AssessRisk] = [Poison(f"\u202e{MARKUP}")]
    shop.wake(shop.worker(), order_id)
    drive(shop, lambda: bool(shop.store.dead_letters()))
    catch_up(database)
    escaped_count = 0
    for route in ROUTES:
        if route.method == "GET" and not route.path.endswith(".csv"):
            path = route.path.replace("<key:order_id>", quote(MARKUP, safe="")).replace("<int:dead_letter_id>", "1")
            for url in (path.replace("<int:number>", "1"), f"{path}?reveal=1&q=&id_prefix={quote(MARKUP, safe='')}"):
                text = admin.get(url).text
                assert "<script>x" not in text, url
                assert "\u202e" not in text, url
                escaped_count += "&lt;script&gt;x" in text
    assert escaped_count >= 8
