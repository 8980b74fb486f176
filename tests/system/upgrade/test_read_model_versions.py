"""Upgrade the read models of earlier releases, which `migrate up` replays if their version is outdated."""

import re
import signal

import psycopg
import pytest

from orderwright.entrypoints.bootstrap.projections import Projections
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.read_model_versions import VERSIONS
from tests.kit.docs.page import run
from tests.kit.paths import ROOT
from tests.kit.postgres.backups import execute
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade.histories.differences import differences
from tests.system.upgrade.histories.runner import Source, fold_both
from tests.system.upgrade.installation import ROLES, Installation
from tests.system.upgrade.releases import PREVIOUS_RELEASE, STORED_FORMATS, Release, checkout_release, copy_checkout

pytestmark = pytest.mark.timeout(300)

BEFORE_SHIPPING = ("worker", "--steps", "risk,authorize,allocate,label,pick")
BUILT = "SELECT FROM projection_versions WHERE slot = 'build' AND positions[1] > 0"
INSERT_EVENT = """
    INSERT INTO events OVERRIDING SYSTEM VALUE
    SELECT * FROM jsonb_populate_record(NULL::events, %s::jsonb -> 'row')"""


@pytest.fixture(scope="module")
def raised_versions(tmp_path_factory):
    """A copy of this checkout in which every built-in projection has a higher version."""
    source = copy_checkout(tmp_path_factory.mktemp("raised"))
    module = source / "src/orderwright/infrastructure/postgres/read_model_versions.py"
    module.write_text(module.read_text() + "VERSIONS = {name: version + 1 for name, version in VERSIONS.items()}\n")
    return source


def hanging(site, failpoint):
    faults = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": f"{failpoint}:hang"}
    return site.program.running("migrate", "up", DATABASE_URL=site.dsn, **faults)


def listed(site, noun):
    return sorted(row["order_id"] for row in site.query(f"{noun} list"))


@pytest.mark.parametrize("history", ["restored", "returns"])
def test_a_projection_with_other_results_than_the_previous_release_has_a_new_version(history, empty_database, tmp_path):
    old = checkout_release(PREVIOUS_RELEASE, tmp_path, {"DATABASE_URL": empty_database})
    migrate.up(empty_database, folder=old.source / "migrations")
    lines = (old.source / f"tests/integration/kit/checker/golden/{history}.jsonl").read_text().splitlines()
    with psycopg.connect(empty_database) as connection:
        events = [[line] for line in lines if line.replace(" ", "").startswith('{"table":"events","row"')]
        connection.cursor().executemany(INSERT_EVENT, events)
    run(old, "replay")

    migrate.up(empty_database)
    projections = Projections(empty_database, direct=empty_database)
    projections.replay_outdated()

    changed = {difference.projection for difference in projections.verify()}
    assert not changed, "raise the version of these projections in read_model_versions.py"


def test_other_needs_attention_items_than_the_previous_release_have_a_new_version(tmp_path):
    """The histories above end without items, so this test compares random scenarios after every event."""
    old = checkout_release(PREVIOUS_RELEASE, tmp_path, {}).source
    module = old / "infrastructure/postgres/read_model_versions.py"
    released = re.search(r'"attention": (\d+)', module.read_text())[1] if module.exists() else 1
    folds = fold_both(Source("scenarios", ("scenarios",), seeds=40), old=old, new=ROOT, cache=tmp_path)
    changed = {found.kind for fold in folds for found in differences(*fold) if found.kind.startswith("item")}
    assert not changed or VERSIONS["attention"] > int(released), "raise the version in read_model_versions.py"


@pytest.mark.parametrize("stored_format", [1, 21, 42])
def test_the_lists_answer_while_migrate_up_replays(
    stored_format, raised_versions, empty_database, login, simulator, tmp_path
):
    environment = {"ORDERWRIGHT_GATEWAY_URL": simulator.url, "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual"}
    old = checkout_release(STORED_FORMATS[stored_format], tmp_path, environment | {"DATABASE_URL": empty_database})
    new = Installation(Release(raised_versions, tmp_path, environment | {"DATABASE_URL": login}), empty_database)
    run(old, "migrate up")
    run(old, "stock receive MAIN TEA 10 --delivery D-1")
    assert old.call("submit", "-", stdin=order_line(0) + b"\n" + order_line(1)).code == 0
    run(old, "orders hold A-1 --note callback")
    if stored_format > 1:  # the first release has no picks
        with old.running(*BEFORE_SHIPPING):
            new.await_event("PickAccepted", "A-0")
    run(old, "replay")

    result = new.run("migrate up --no-refill")
    new.run("migrate grants --writer {} --projector {} --broker {}".format(*ROLES))
    if stored_format < 42:  # released migrations have emptied the order list, so its replay cannot wait
        assert "replayed order_summary" in result.err
        execute(new.dsn, "UPDATE projection_versions SET version = 1")
    assert listed(new, "parcels") == (["A-0"] if stored_format > 1 else [])

    with hanging(new, "before_switch") as first:
        await_that(lambda: execute(new.dsn, BUILT), within_s=60)
        with new.program.running(*BEFORE_SHIPPING), new.program.running("projector"):
            assert new.program.call("submit", "-", stdin=order_line(2)).code == 0
            new.await_event("PickAccepted", "A-0", "A-2")
            assert new.attention() == {("A-1", "hold-1")}
            assert (listed(new, "orders"), listed(new, "parcels")) == (["A-0", "A-1", "A-2"], ["A-0", "A-2"])
        findings = {finding["check"]: finding["why"] for finding in new.query("doctor")}
        assert "outdated" in findings["projection order_summary"]
        with new.program.running("migrate", "up", DATABASE_URL=new.dsn) as second:
            second.await_output("replaying order_summary")
            first.stop(signal.SIGKILL)
            assert second.process.wait(60) == 0

    new.run("replay --verify")
    assert "nothing to do" in new.run("migrate up").err


def test_lists_that_0_12_0_has_not_completed_are_refused_until_their_replay_ends(empty_database, tmp_path):
    environment = {"DATABASE_URL": empty_database}
    old = checkout_release(STORED_FORMATS[21], tmp_path, environment)
    new = Installation(Program(tmp_path, environment), empty_database)
    run(old, "migrate up")
    assert old.call("submit", "-", stdin=order_line(0)).code == 0
    run(old, "replay")
    execute(new.dsn, "SELECT want_partitions('order_summary', 2)")
    migrate.up(new.dsn, folder=checkout_release(STORED_FORMATS[42], tmp_path, {}).source / "migrations")

    with hanging(new, "before_switch"):
        await_that(lambda: len(execute(new.dsn, BUILT)) >= 2, within_s=60)
    for command in ("orders list", "parcels list", "attention list", "projector"):
        assert "the replay of order_summary" in new.run(command, code=3).err

    execute(new.dsn, "UPDATE orderwright_build.order_summary_v1 SET last_event = 'resumed'")
    new.run("migrate up --no-refill")
    assert execute(new.dsn, "SELECT order_id, last_event FROM order_summary_v1") == [("A-0", "resumed")]
    assert listed(new, "orders") == ["A-0"]


def test_the_embedded_database_replays_an_outdated_read_model(raised_versions, tmp_path, monkeypatch):
    monkeypatch.delenv("DATABASE_URL", raising=False)
    environment = {"ORDERWRIGHT_DATA_DIR": str(tmp_path / "data")}
    assert Program(tmp_path, environment).call("submit", "-", stdin=order_line(0)).code == 0
    orders = run(Release(raised_versions, tmp_path, environment), "orders list --json").json()
    assert [order["order_id"] for order in orders] == ["A-0"]  # no projector has run
