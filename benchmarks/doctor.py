"""Count the database round trips of `orderwright doctor`, which do not depend on the machine's load.

Each open order has its own customer and was planned without a custom step, so `doctor` needs every customer's key to
evaluate the step's `when`.
"""

import os
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from msgspec.structs import replace

from benchmarks.flow import ADDRESS, TIMEOUT_S, _placed
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import process as processes
from orderwright.domain.order import RiskAssessed
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.postgres.projections import catch_up
from tests.kit.servers.embedded_tcp import tcp_settings
from tests.kit.servers.hosted import HostedDatabase, hosted_server
from tests.kit.servers.postgres import PostgresServer

ORDERS = 3000
STEPS = """
from orderwright import CustomStep, StepResult

ERP = CustomStep(
    "erp", before="allocate", run=lambda order, key: StepResult.done(), when=lambda order: order.order_id.endswith("0")
)
"""


def doctor_round_trips(python: Path = Path(sys.executable)) -> int:
    """Return the round trips of the Orderwright that is installed for this interpreter, on a temporary server."""
    with (
        tempfile.TemporaryDirectory(prefix="ow-bench-") as directory,
        EmbeddedPostgres(Path(directory), settings=tcp_settings()) as server,
        hosted_server(PostgresServer(server.dsn)) as hosted,
        hosted.database(round_trip_s=0) as database,
    ):
        add_open_orders(database.direct_dsn, ORDERS)
        output = run_command(database, "doctor", "--json", python=python)
        assert f"erp ({ORDERS // 10} open order(s))" in output, output
        return database.proxy.round_trips


def run_command(database: HostedDatabase, *arguments: str, python: Path = Path(sys.executable)) -> str:
    """Run a command with the custom step through the database's proxy, and return its output."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("ORDERWRIGHT_")}
    environment |= {**MASTER_KEY_ENV, "DATABASE_URL": database.dsn, "ORDERWRIGHT_CUSTOM_STEPS": "shop_steps:ERP"}
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        Path(directory, "shop_steps.py").write_text(STEPS)
        command = [str(python.with_name("orderwright")), *arguments]
        result = subprocess.run(
            command, cwd=directory, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
    return result.stdout + result.stderr


def add_open_orders(dsn: str, count: int) -> None:
    """Store orders that have passed their risk check."""
    with closing(PostgresStore(dsn)) as store:
        template = _placed(0, store, encrypted=True)
        approved = RiskAssessed(decision="approve", score=0, reasons=(), at=template.placed_at)
        customers = [CustomerIdentity(customer_id=f"C{number}") for number in range(count)]
        keys = EnvelopeKeyStore(store.person_keys, MasterKeys([])).get_or_create_keys(customers)
        requests = []
        for number, key in enumerate(keys):
            order_id = f"B{number:07d}"
            person = key.encrypt_person(Person(customer_id=f"C{number}", ship_to=ADDRESS))
            placed = replace(template, order_id=order_id, customer=key.owner, person=person)
            stream = processes.order_stream(order_id)
            view = processes.extend(processes.OrderView(order_id=order_id), stream, [placed, approved])
            request = AppendRequest(
                lock=order_id,
                expected={stream: 0},
                events=[(stream, placed), (stream, approved)],
                meta=Meta(command_id=f"place:{order_id}", correlation_id=order_id),
                new_jobs=list(processes.react(view, processes.Policy())),
            )
            requests.append(request)
        store.append(requests)
    catch_up(dsn)


if __name__ == "__main__":
    print(f"doctor with {ORDERS} open orders: {doctor_round_trips()} round trips")
