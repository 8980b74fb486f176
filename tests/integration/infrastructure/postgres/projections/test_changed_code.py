"""A custom projection whose source file changes although its `version` does not."""

import sys
from contextlib import closing
from importlib import import_module
from pathlib import Path

import pytest

from orderwright import Projection, events
from orderwright.entrypoints.bootstrap.projections import Projections
from orderwright.infrastructure.postgres.projections import PostgresProjector, PostgresRebuild
from orderwright.infrastructure.postgres.projections.rebuild import rollback
from orderwright.infrastructure.postgres.projections.versions import of_code
from orderwright.testing import make_event
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import store_events
from tests.kit.postgres.projections import catch_up, execute

SOURCE = """
from orderwright import Projection, Table, events, handles

class Receipts(Projection):
    name = "receipts"
    table = Table("receipts", {"sku": "text", "units": "bigint"}, key=["sku"])

    @handles(events.StockReceived)
    def received(self, envelope, batch):
        batch.increment(self.table, sku=envelope.sku, units=FACTOR * envelope.event.quantity)
"""


@pytest.fixture
def code(tmp_path, monkeypatch):
    """Return a function that writes the projection to a module, and loads it."""
    monkeypatch.syspath_prepend(tmp_path)
    for module, factor in (("receipts_old", 1), ("receipts_moved", 1), ("receipts_new", 10)):
        (tmp_path / f"{module}.py").write_text(SOURCE.replace("FACTOR", str(factor)))
    yield lambda name: import_module(f"receipts_{name}").Receipts()
    for name in ("old", "moved", "new"):
        sys.modules.pop(f"receipts_{name}", None)


def receive(dsn, sku):
    store_events(dsn, [(f"stock-MAIN+{sku}", make_event(events.StockReceived, quantity=1))])


def units(dsn):
    return dict(execute(dsn, "SELECT sku, units FROM receipts"))


def test_neither_another_release_nor_another_module_name_changes_the_fingerprint(code, monkeypatch):
    before = of_code(code("old"))
    monkeypatch.setattr(sys.modules[Projection.__module__], "__file__", str(Path(__file__)))
    assert of_code(code("moved")) == before != of_code(code("new"))


def test_an_upgrade_rebuilds_nothing_and_the_next_change_is_detected(database, code):
    receive(database, "cup")
    replay(PostgresRebuild(database, [code("old")]))
    execute(database, "UPDATE projection_versions SET fingerprint = repeat('0', 64)")  # as stored by 0.11.0
    old, new = (Projections(database, direct=database, paths=[f"receipts_{name}:Receipts"]) for name in ("old", "new"))
    assert old.new_or_changed(None) == []
    assert old.install() == []
    assert old.new_or_changed(None) == []
    new.install()
    assert new.new_or_changed(None) == ["receipts"]


def test_a_projector_with_the_old_code_leaves_the_rebuilt_tables_alone(database, code):
    receive(database, "cup")
    replay(PostgresRebuild(database, [code("old")]))
    with closing(PostgresProjector(database, [code("old")])) as projector:
        receive(database, "mug")
        projector.advance()
        replay(PostgresRebuild(database, [code("new")]))
        receive(database, "jug")
        assert [stopped.name for stopped in projector.advance().stopped] == ["receipts"]
        catch_up(database, models=[code("new")])
        assert units(database) == {"cup": 10, "mug": 10, "jug": 10}
        rollback(database, code("old"))
        receive(database, "pot")
        projector.advance()
    assert units(database) == {"cup": 1, "mug": 1, "jug": 1, "pot": 1}


def test_a_projector_with_the_new_code_runs_before_and_after_the_replay(database, code):
    replay(PostgresRebuild(database, [code("old")]))
    with closing(PostgresProjector(database, [code("new")])) as projector:
        for sku in ("cup", "mug"):
            receive(database, sku)
            assert projector.advance().stopped == []
            replay(PostgresRebuild(database, [code("new")]))
    assert units(database) == {"cup": 10, "mug": 10}
