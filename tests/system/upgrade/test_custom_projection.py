"""A shop's projection keeps its tables in an upgrade, although Orderwright's base classes change and move."""

import shutil

import pytest

from tests.kit.postgres.backups import execute
from tests.kit.program import Program
from tests.kit.waiting import await_that
from tests.system.upgrade import receipts_projection
from tests.system.upgrade.releases import PREVIOUS_RELEASE, checkout_release

pytestmark = pytest.mark.process

RECEIPTS = "SELECT tableoid::int, units FROM receipts"  # a rebuild replaces the table, which changes its OID


def run(program, *commands):
    for command in commands:
        result = program.call(*command.split())
        assert result.code == 0, f"{command}: {result.out}{result.err}"


def test_an_upgrade_continues_a_custom_projection_without_rebuilding_it(tmp_path, empty_database):
    shutil.copy(receipts_projection.__file__, tmp_path)
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_PROJECTIONS": "receipts_projection:Receipts"}
    old = checkout_release(PREVIOUS_RELEASE, tmp_path, environment)
    run(old, "migrate up", "stock receive MAIN TEA 3 --delivery D-1", "replay receipts")
    [(table, units)] = execute(empty_database, RECEIPTS)
    assert units == 3

    new = Program(tmp_path, environment)
    run(new, "migrate up", "replay --changed", "stock receive MAIN TEA 4 --delivery D-2")
    with new.running("projector"):
        await_that(lambda: execute(empty_database, "SELECT units FROM receipts") == [(7,)], within_s=60)
    assert execute(empty_database, RECEIPTS) == [(table, 7)]
