"""The `site` fixture: an installation without running processes, whose database can be backed up and restored."""

import json
import shlex
from contextlib import ExitStack, closing, contextmanager
from hashlib import sha256

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict
from typer.testing import CliRunner

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.ports.dead_letters import RejectedMessage
from orderwright.application.pipeline.ports.messaging import INTAKE_QUEUE
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.submission import parse_order
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from tests.kit.orders import BERLIN, order_document
from tests.kit.postgres.backups import adopt_copy
from tests.kit.postgres.stores import make_key_store
from tests.kit.shop.faulty_stores import FaultyPostgres
from tests.kit.shop.pipeline import InProcessPipeline, RecordingGateway, drive


class Site:
    """Every method opens its own connections, like a separate process."""

    def __init__(self, server, database, monkeypatch, log, exit_stack):
        self._server, self._monkeypatch, self._exit_stack = server, monkeypatch, exit_stack
        self._world = RecordingGateway()
        self.log = log
        self.restore(database)

    @staticmethod
    def order(order_id, name="Ada", **changes):
        line = {"sku": "cup", "quantity": 1, "amount": 2480}
        document = order_document(
            order_id, line, shipping=0, customer_id=None, ship_to=BERLIN | {"name": name}, token="tok_1"
        )
        return json.dumps(document | changes)

    @contextmanager
    def runtime(self):
        with Runtime(load({})[0]) as runtime:
            yield runtime

    def run(self, line, code=0):
        result = CliRunner().invoke(app, shlex.split(line))
        assert result.exit_code == code, result.output or result.exception
        return result

    def erase(self, arguments, code=0):
        return self.run(f"customers erase {arguments} --reason wish --yes", code).stderr

    def submit(self, *documents, encrypted=True):
        """Submit one batch and return the names of the outcomes."""
        with closing(FaultyPostgres(self.database)) as store:
            intake = Intake(
                store, lambda _: None, key_store=make_key_store(store) if encrypted else None, clock=lambda: 0
            )
            outcomes = intake.accept([parse_order(document.encode()) for document in documents])
        return [type(outcome).__name__ for outcome in outcomes]

    def deliver(self, *documents, encrypted=True):
        """Submit orders and run all jobs."""
        self.submit(*documents, encrypted=encrypted)
        with closing(FaultyPostgres(self.database)) as store, closing(InProcessPipeline(store, self._world)) as shop:
            self._world._outside = DecryptingGateway(self._world.services.gateways(), make_key_store(store))
            shop.receive("cup")
            drive(shop, shop.is_idle, shop.worker(), wake_ready_jobs=True)

    def reject(self, text, encoding="utf-8"):
        """Store a dead letter and return its ID."""
        body = text.encode(encoding)
        message = RejectedMessage(
            reason="invalid", origin=INTAKE_QUEUE, body=body, size=len(body), sha256=sha256(body).hexdigest()
        )
        with self.runtime() as runtime:
            return runtime.storage.dead_letters().add(message)

    def readable_orders(self):
        with self.runtime() as runtime:
            placed = [row.event for row in runtime.storage.store().read_all(after=0, limit=10_000, category="order")]
            keys = runtime.storage.key_store()
            return {e.order_id for e in placed if type(e).__name__ == "OrderPlaced" and keys.decrypt_person(e.person)}

    def readable_messages(self):
        with self.runtime() as runtime:
            return {row.id: row.body.decode() for row in runtime.storage.dead_letters().get(range(99)) if row.body}

    def linked(self, email):
        with self.runtime() as runtime:
            return runtime.storage.key_store().owners_by_email(email)

    def named(self, text):
        with self.runtime() as runtime:
            return runtime.storage.key_store().owners_by_name(text, 99)

    def sql(self, statement):
        with psycopg.connect(self.database) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description is not None else []

    def backup(self):
        copy = contextmanager(self._server._database)(template=conninfo_to_dict(self.database)["dbname"])
        dsn = self._exit_stack.enter_context(copy)
        adopt_copy(dsn)  # these tests also cover a restore that the gate cannot see
        return dsn

    def restore(self, backup):
        self.database = backup
        self._monkeypatch.setenv("DATABASE_URL", backup)


@pytest.fixture
def site(postgres_server, database, monkeypatch, tmp_path):
    monkeypatch.setenv("ORDERWRIGHT_LOG_LEVEL", "error")
    monkeypatch.setenv("ORDERWRIGHT_DATA_DIR", str(tmp_path))
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    monkeypatch.setattr("orderwright.application.pipeline.intake.accept.KEY_TTL_S", 0)
    with ExitStack() as exit_stack:
        yield Site(postgres_server, database, monkeypatch, tmp_path / "forgotten.jsonl", exit_stack)
