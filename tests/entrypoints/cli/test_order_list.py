"""`orderwright orders list`, as somebody who looks for an order says it."""

import json

from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.cli.registry import app
from tests.domain.examples import CUPS
from tests.infrastructure.postgres.projections.read_side import catch_up
from tests.infrastructure.postgres.stores import safe_of
from tests.support.shop import PostgresShop


def listed(database: str, *arguments: str) -> list[str]:
    """The orders, and nothing else on standard output."""
    result = CliRunner().invoke(app, ["orders", "list", "--json", *arguments], env={"DATABASE_URL": database})
    assert result.exit_code == 0, result.stderr
    return [row["order_id"] for row in json.loads(result.stdout)]


def test_orders_are_found_by_article_and_by_the_exact_address(shop: PostgresShop, database: str) -> None:
    shop.place("cups", "hers")
    shop.place_lines("tea", replace(CUPS, sku="tea%2Fgreen"))
    [key] = safe_of(shop.store).keys_of([CustomerIdentity(customer_id="c-79", email="grace@example.com")])
    catch_up(database)
    shop.store.sql("UPDATE order_summary_v1 SET customer_id = %s WHERE order_id = 'hers'", key.owner)
    assert listed(database) == ["tea", "hers", "cups"]
    assert listed(database, "--article", "cup") == ["hers", "cups"]
    assert listed(database, "--article", "tea/green") == ["tea"]
    assert listed(database, "--email", "Grace@example.com") == ["hers"]
    assert listed(database, "--email", "grace@example.com", "--article", "tea/green") == []
    assert listed(database, "--email", "grace") == []
