"""`doctor` and `steps add` need few round trips and connections, which are slow on a remote database."""

import pytest

from benchmarks.doctor import add_open_orders, run_command
from orderwright.application.back_office.doctor.encryption import SAMPLE_SIZE
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime

ORDERS = SAMPLE_SIZE + 400  # the check of the email links has already loaded the keys of its sample
SHARED_CONNECTIONS = 2
OWN_CONNECTIONS = 8  # the checks of the migrations, the schema, the broker and the startup


@pytest.fixture(scope="module")
def with_open_orders(hosted_postgres):
    with hosted_postgres.database(round_trip_s=0) as database:
        add_open_orders(database.direct_dsn, ORDERS)
        yield database


@pytest.fixture
def counted(with_open_orders):
    with_open_orders.proxy.round_trips = 0
    with_open_orders.proxy.accepted = 0
    return with_open_orders


def test_doctor_reads_keys_by_page_and_reuses_its_connections(counted):
    assert f"erp ({ORDERS // 10} open order(s))" in run_command(counted, "doctor", "--json")
    assert counted.proxy.round_trips <= 400
    assert counted.proxy.accepted <= SHARED_CONNECTIONS + OWN_CONNECTIONS


def test_adding_a_step_makes_no_round_trip_for_an_order_that_it_does_not_select(counted):
    output = run_command(counted, "steps", "add", "--all-matching", "step=erp", "--reason", "new ERP", "--dry-run")
    assert f"matching steps: {ORDERS // 10} missing" in output
    assert counted.proxy.round_trips < ORDERS


def test_the_health_queries_report_a_lost_connection_and_then_reconnect(hosted_database):
    with Runtime(load({"database_url": hosted_database.dsn}, environment={})[0]) as runtime:
        runtime.storage.reuse_connections_for_doctor()
        diagnosis = runtime.storage.diagnosis()
        assert diagnosis.is_append_only()
        hosted_database.proxy.refuse()
        with pytest.raises(StoreUnavailable):
            diagnosis.is_append_only()
        hosted_database.proxy.heal()
        assert diagnosis.is_append_only()
