"""`doctor` fails for the settings that `run` refuses, and changes nothing while it finds out."""

import socket

import psycopg
import pytest

from orderwright.infrastructure.postgres import migrate
from tests.kit.program import Program
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.smtp import SHIP_FROM_TOML
from tests.system.upgrade.releases import FIRST_RELEASE, PREVIOUS_RELEASE, checkout_release

pytestmark = pytest.mark.process

SERVICES = f"""
payment_service = "none"
risk_service = "none"
carrier_service = "manual"
warehouse_service = "manual"
mail_service = "smtp://{CLOSED_ADDRESS}"
mail_from = "orders@shop.example"
{SHIP_FROM_TOML}customer_url = "https://orders.shop.example"
"""
VALID = SERVICES + f'customer_link_keys = "{"k" * 32}"\n'
PROJECTION = """
from orderwright import Projection, Table, events, handles

class Placed(Projection):
    name = "placed"
    table = Table("placed", {"order_id": "text"}, key=["order_id"])

    @handles(events.OrderPlaced)
    def count(self, event, rows): ...
"""
MISTAKES = {
    "alert_mail": VALID + 'alert_mail = "a@shop.example, b@shop.example"',
    "ship_from.MAIN": VALID.replace(SHIP_FROM_TOML, ""),
    "customer_logo": VALID + 'customer_logo = "missing.png"',
    "en.toml": VALID + 'customer_templates = "templates"',
    "secret": VALID + f'[shops.main]\nplatform = "woocommerce"\nurl = "https://{CLOSED_ADDRESS}"\nkey = "ck_1"',
    "projections": VALID + 'projections = ["missing:Revenue"]',
    "custom_steps": VALID + 'custom_steps = ["os:getcwd"]',
    "hold_rule": VALID + 'hold_rule = "missing:hold"',
    "customer_link_keys": SERVICES,
    "webhook_allowed_networks": VALID + 'webhook_allowed_networks = "everything"',
}


def findings(program):
    return {finding["check"]: finding for finding in program.call("doctor", "--json").json()}


@pytest.mark.parametrize("named", MISTAKES)
def test_doctor_fails_with_the_message_with_which_run_refuses_to_start(program, named):
    (program.folder / "templates").mkdir()
    (program.folder / "templates/en.toml").write_text('misspelled = "Hello"')
    (program.folder / "orderwright.toml").write_text(MISTAKES[named])
    startup = findings(program)["startup"]
    assert startup["state"] == "fail"
    assert named in startup["why"]
    assert startup["why"] in program.call("run", "--port=0", "--customer-port=0").err


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("release", [PREVIOUS_RELEASE, FIRST_RELEASE])
def test_doctor_finds_the_same_mistakes_before_the_migration(empty_database, tmp_path, release):
    environment = {"DATABASE_URL": empty_database}
    migrations = checkout_release(release, tmp_path / "old", {}).source / "migrations"
    migrate.up(empty_database, folder=migrations)
    pending = migrate.check(empty_database)
    new = Program(tmp_path, environment)
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates/en.toml").write_text('misspelled = "Hello"')
    missing_adapter = VALID.replace('risk_service = "none"', 'risk_service = "missing:Risk"')
    overlooked = {}
    for named, settings in {**MISTAKES, "risk_service": missing_adapter}.items():
        (tmp_path / "orderwright.toml").write_text(settings)
        startup = findings(new)["startup"]
        if startup["state"] != "fail" or named not in startup["why"]:
            overlooked[named] = startup["why"]
    assert overlooked == {}

    (tmp_path / "orderwright.toml").write_text(VALID)
    report = findings(new)
    assert (report["startup"]["state"], report["migrations"]["state"]) == ("ok", "fail")
    assert ("accepts these settings" in report["startup"]["why"]) == (release == PREVIOUS_RELEASE)
    assert migrate.check(empty_database) == pending


def test_doctor_before_the_first_start_passes_and_creates_nothing(program, database):
    tables = "SELECT count(*) FROM pg_tables"
    (program.folder / "shop_models.py").write_text(PROJECTION)
    with socket.create_server(("127.0.0.1", 0)) as occupied, psycopg.connect(database, autocommit=True) as connection:
        (program.folder / "orderwright.toml").write_text(
            f'{VALID}projections = ["shop_models:Placed"]\nruntime_dir = "heartbeats"\n'
            f'alert_mail = "staff@shop.example"\nmetrics_address = "127.0.0.1:{occupied.getsockname()[1]}"'
        )
        before = connection.execute(tables).fetchone()
        result = program.call("doctor", "--json")
        assert connection.execute(tables).fetchone() == before
    report = {finding["check"]: finding for finding in result.json()}
    assert "fsync=" not in result.err  # the log line of a starting worker
    assert "`orderwright run`" in report["broker"]["fix"]
    assert report["startup"]["state"] == "ok", report["startup"]
    assert "running processes" not in report
    assert not (program.folder / "heartbeats").exists()
