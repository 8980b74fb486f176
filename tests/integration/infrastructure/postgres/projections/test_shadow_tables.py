"""Tests that writes to shadow tables never reach the live tables, regardless of the search path."""

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.projections import READ_MODELS, verify
from orderwright.infrastructure.postgres.projections.builtin_projections import StockLevels
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.session import connect_dedicated
from orderwright.infrastructure.postgres.projections.shadow_tables import BUILD_SCHEMA, TEMP_SCHEMA, ShadowTables
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import catch_up, execute, row_versions

LIVE_TABLES_FIRST = "SET search_path = public, pg_temp, orderwright_build"


@pytest.fixture
def stored(database: str) -> str:
    store_events(database, generate_history(34, 60).appended)
    catch_up(database)
    return database


def test_verify_leaves_live_tables_unchanged_when_they_are_first_on_the_path(stored: str) -> None:
    login = make_conninfo(stored, options="-c search_path=public,pg_temp")
    execute(stored, "UPDATE stock_levels_v1 SET on_hand = on_hand + 1 WHERE sku = 'mug'")
    before = row_versions(stored)
    assert {difference.table for difference in verify(login)} == {"stock_levels_v1"}
    assert row_versions(stored) == before


@pytest.mark.parametrize("schema", [TEMP_SCHEMA, BUILD_SCHEMA])
def test_fill_fails_when_names_resolve_to_live_tables(stored: str, schema: str) -> None:
    before = row_versions(stored)
    model = READ_MODELS["stock_levels"]
    with connect_dedicated(stored, application="test") as connection:
        connection.execute(LIVE_TABLES_FIRST)
        shadow = ShadowTables(connection, model, schema=schema)
        shadow.create()
        with pytest.raises(Misconfigured, match=r"stock_levels_v1, stock_backorders_v1.*nothing was written"):
            shadow.fill(EventPageReader(size=100, models=[model]), up_to=10**9)
        shadow.drop()
    assert row_versions(stored) == before


def test_verify_blocks_explicit_writes_to_live_tables(stored: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def overwrite(_model: StockLevels, connection: psycopg.Connection, _events: object) -> None:
        connection.execute("UPDATE public.stock_levels_v1 SET on_hand = 0")

    before = row_versions(stored)
    monkeypatch.setattr(StockLevels, "apply", overwrite)
    (difference,) = verify(stored, ["stock_levels"])
    assert difference.side == "unreadable"
    assert "read-only transaction" in difference.row["reason"]
    assert row_versions(stored) == before
