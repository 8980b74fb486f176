"""Outside development, a process that needs personal data refuses to work without a master key."""

import json

import pytest

from orderwright import OrderProducer
from orderwright.application.pipeline.settings.development import is_development
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import storage
from orderwright.entrypoints.cli.exit_codes import REFUSED
from tests.kit.checker.decryption import MASTER_KEY
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.orders import order_document
from tests.kit.postgres.backups import execute
from tests.kit.program import Program
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

REMEDY = "orderwright customers master-key"
ORDER = json.dumps(order_document("A-1")).encode()


@pytest.fixture
def program(tmp_path, database, simulator, without_master_key):
    """A CLI with `DATABASE_URL` and no key."""
    return Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_GATEWAY_URL": simulator.url})


def test_nothing_is_encrypted_with_the_public_key(program, database, monkeypatch):
    for command in ("submit -", "worker", "intake", "run --port 0"):
        result = program.call(*command.split(), stdin=ORDER)
        assert (result.code, REMEDY in result.err) == (REFUSED, True), command
    monkeypatch.setattr(storage, "is_development", is_development)
    with pytest.raises(Misconfigured, match=REMEDY):
        OrderProducer.connect(database)
    assert execute(database, "SELECT count(*) FROM person_keys") == [(0,)]


def test_data_under_the_public_key_opens_with_a_new_key_and_can_be_rewrapped(program, database):
    assert program.call("submit", "-", stdin=ORDER, **MASTER_KEY_ENV).code == 0
    [(public,)] = execute(database, "SELECT DISTINCT master FROM person_keys")
    assert REMEDY in program.call("orders", "show", "A-1").err
    for command in ("orders show A-1", "customers rewrap", "orders show A-1"):
        assert program.call(*command.split(), ORDERWRIGHT_MASTER_KEY=MASTER_KEY).code == 0
    assert execute(database, f"SELECT count(*) FROM person_keys WHERE master = '{public}'") == [(0,)]
    assert "the key that encrypted the data" in program.call("orders", "show", "A-1").err


@pytest.mark.parametrize("role", ["projector", "relay"])
def test_a_role_without_personal_data_needs_no_key(program, role, tmp_path):
    runtime_dir = {"ORDERWRIGHT_RUNTIME_DIR": str(tmp_path / "run")}
    with program.running(role, **runtime_dir) as process:
        await_that(lambda: program.call("health", "ready", **runtime_dir).code == 0, within_s=60)
        assert process.stop().code == 0


def test_doctor_finds_the_missing_key_before_the_migration(program, empty_database):
    findings = program.call("doctor", "--json", DATABASE_URL=empty_database).json()
    assert [each["state"] for each in findings if each["check"] == "startup" and REMEDY in each["why"]] == ["fail"]


def test_dev_and_the_commands_beside_it_need_no_key_on_any_database(program):
    with program.running("dev", "--workers", "1") as process:
        process.await_output("orderwright submit")
        assert program.call("submit", "-", stdin=ORDER).code == 0
        assert program.call("submit", "-", stdin=ORDER, ORDERWRIGHT_DATA_DIR="elsewhere").code == REFUSED
        process.stop()
