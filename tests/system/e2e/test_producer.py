"""`OrderProducer` over PostgreSQL, PGMQ and RabbitMQ, and the example script that uses it."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Refused
from orderwright.application.pipeline.submission import Refusal
from orderwright.entrypoints.client.order_producer import BrokerTransport, OrderProducer
from tests.kit.corpus import document
from tests.kit.paths import ROOT
from tests.kit.program import Program
from tests.system.e2e.raw_clients import amqp_connection

EXAMPLE = ROOT / "examples" / "submit_orders.py"
REPLY_QUEUES = "SELECT queue_name FROM pgmq.meta WHERE queue_name LIKE 'ow\\_reply%'"


def as_url(dsn: str, scheme: str) -> str:
    """Convert a connection string to a self-contained URL."""
    parameters = conninfo_to_dict(dsn)
    return (
        f"{scheme}:///{parameters.pop('dbname')}?{urlencode({name: str(value) for name, value in parameters.items()})}"
    )


def stored(dsn: str) -> list[str]:
    with psycopg.connect(dsn) as connection:
        rows = connection.execute("SELECT stream FROM events WHERE type = 'OrderPlaced' ORDER BY position").fetchall()
    return [stream.removeprefix("order-") for (stream,) in rows]


@pytest.fixture(params=["postgresql", "pgmq", "rabbitmq"])
def url(request: pytest.FixtureRequest, database: str) -> str:
    """A producer URL for each transport. All of them store orders in the same database."""
    return request.getfixturevalue("rabbitmq") if request.param == "rabbitmq" else as_url(database, request.param)


@pytest.fixture
def empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to an empty directory, so that the producer finds no configuration."""
    folder = tmp_path / "elsewhere"
    folder.mkdir()
    monkeypatch.chdir(folder)
    return folder


def test_producer_needs_only_a_url(url: str, database: str, program: Program, empty_directory: Path) -> None:
    with intake_for(url, program), OrderProducer.connect(url) as producer:
        assert producer.submit(document(order_id="P-1")) == "P-1"
        with pytest.raises(Refusal, match="different content"):
            producer.submit(document(order_id="P-1", note="other"))
        orders = [document(order_id=f"P-{number}") for number in range(1, 151)]
        outcomes = producer.submit_many([*orders, document(order_id="P-0", total=1)])
        reply_to = getattr(producer._transport.current(), "_reply_to", None)
    assert [type(outcome) for outcome in outcomes] == [AlreadyKnown, *[Accepted] * 149, Refused]
    assert sorted(stored(database)) == sorted(f"P-{number}" for number in range(1, 151))
    assert isinstance(producer._transport.current(), BrokerTransport) == (reply_to is not None)
    assert not reply_queue_exists(reply_to, url, database)
    assert list(empty_directory.iterdir()) == [], "the producer must not start an embedded server"


@contextmanager
def intake_for(url: str, program: Program) -> Iterator[None]:
    """Run an intake consumer if the URL points to a broker."""
    if url.startswith("postgresql"):
        yield
        return
    with program.running("intake", ORDERWRIGHT_BROKER_URL=url) as intake:
        yield
        assert intake.stop().code == 0


def reply_queue_exists(queue: str | None, url: str, dsn: str) -> bool:
    if url.startswith("amqp"):
        with amqp_connection(url) as connection:
            try:
                connection.channel().queue_declare(queue, passive=True)
            except connection.channel_errors:
                return False
            return True
    with psycopg.connect(dsn) as connection:
        return bool(connection.execute(REPLY_QUEUES).fetchall())


def test_the_example_submits_its_order_and_may_be_run_again(program: Program, database: str) -> None:
    for _ in range(2):
        run = subprocess.run(
            [sys.executable, EXAMPLE],
            cwd=program.folder,
            env=program.environment,
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        assert (run.stdout, run.stderr) == ("SHOP-2026-000123\n", "")
    assert stored(database) == ["SHOP-2026-000123"]


@pytest.mark.night
def test_example_uses_an_existing_embedded_database_without_configuration(standalone: Program) -> None:
    assert standalone.call("migrate", "up").code == 0
    run = subprocess.run(
        [sys.executable, EXAMPLE],
        cwd=standalone.folder,
        env=standalone.environment,
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    assert run.stdout == "SHOP-2026-000123\n"
    assert standalone.call("jobs", "list", "--json").json()[0]["order_id"] == "SHOP-2026-000123"
    assert not list(standalone.folder.rglob("postmaster.pid")), "the example must stop its embedded server"
