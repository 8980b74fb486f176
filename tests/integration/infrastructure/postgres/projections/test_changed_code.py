"""A custom projection whose source code changes although its `version` does not."""

import sys
from contextlib import closing
from hashlib import sha256
from importlib import import_module, invalidate_caches
from pathlib import Path

import pytest

from orderwright import Projection, events
from orderwright.entrypoints.bootstrap.projections import Projections
from orderwright.infrastructure.postgres.projections import PostgresProjector, PostgresRebuild
from orderwright.infrastructure.postgres.projections.rebuild import rollback
from orderwright.infrastructure.postgres.projections.versions import _custom_fingerprint, of_code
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


PACKAGE = {
    "reports/__init__.py": "",
    "reports/receipts.py": "from .units import FACTOR\nimport reports_library\n" + SOURCE,
    "reports/units.py": "from reports_base import FACTOR\ndef later():\n    from .lazy.nested import rates, missing",
    "reports/lazy/nested/rates.py": "import reports.receipts, reports.broken, not_installed\nfrom ..... import beyond",
    "reports/broken.py": "not Python at all",
    "reports/unused.py": "",
    "reports_base.py": "FACTOR = 1",
    "site-packages/reports_library.py": "",
}


@pytest.fixture
def deploy(tmp_path, monkeypatch):
    """Return a function that writes `PACKAGE` with changes, and loads its projection as a new process would."""
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")

    def unload():
        _custom_fingerprint.cache_clear()
        for name in [name for name in sys.modules if name.startswith("reports")]:
            del sys.modules[name]

    def load(changes=(), *, is_installed=False):
        for name, source in (PACKAGE | dict(changes)).items():
            file = tmp_path / ("site-packages" if is_installed and name.startswith("reports/") else "") / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(source)
        unload()
        invalidate_caches()
        return import_module("reports.receipts").Receipts()

    yield load
    unload()


@pytest.mark.parametrize("is_installed", [False, True])
def test_the_fingerprint_covers_the_imported_modules_of_the_shop_and_no_others(deploy, is_installed):
    before = of_code(deploy(is_installed=is_installed))
    edits = {name: {name: f"{source}\n# edited"} for name, source in PACKAGE.items()}
    ignored = {name for name, edit in edits.items() if of_code(deploy(edit, is_installed=is_installed)) == before}
    assert ignored == {"reports/unused.py", "site-packages/reports_library.py"}


def test_the_fingerprint_imports_nothing_and_ignores_what_the_process_has_imported(deploy):
    before = of_code(deploy())
    assert "reports.lazy" not in sys.modules
    model = deploy()
    import_module("reports.unused")
    import_module("reports.lazy.nested")
    assert of_code(model) == before


def test_a_changed_helper_rebuilds_the_tables_and_stops_the_old_projector(database, deploy):
    receive(database, "cup")
    old = deploy()
    replay(PostgresRebuild(database, [old]))
    with closing(PostgresProjector(database, [old])) as projector:
        receive(database, "mug")
        projector.advance()
        new = deploy({"reports_base.py": "FACTOR = 10"})
        assert list(Projections(database, direct=database, paths=["reports.receipts:Receipts"]).changed()) == [new.name]
        replay(PostgresRebuild(database, [new]))
        receive(database, "jug")
        assert [stopped.name for stopped in projector.advance().stopped] == ["receipts"]
    catch_up(database, models=[new])
    assert units(database) == {"cup": 10, "mug": 10, "jug": 10}


def test_a_fingerprint_of_the_source_file_alone_stops_no_projector(database, deploy, code):
    """Release 0.12.0 stored such fingerprints. They still match if the projection imports no module of the shop."""

    def of_file(model):
        return "shop:" + sha256(Path(sys.modules[model.__module__].__file__).read_bytes()).hexdigest()

    assert of_code(code("old")).fingerprint == of_file(code("old"))
    model = deploy()
    replay(PostgresRebuild(database, [model]))
    execute(database, f"UPDATE projection_versions SET fingerprint = '{of_file(model)}'")
    with closing(PostgresProjector(database, [model])) as projector:
        for sku in ("cup", "mug"):
            receive(database, sku)
            assert projector.advance().stopped == []
            replay(PostgresRebuild(database, [model]))
    assert units(database) == {"cup": 1, "mug": 1}
