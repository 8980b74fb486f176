"""FastAPI projects: the manual's, with the public models, and one that uses SQLAlchemy, Alembic and Sentry."""

import asyncio
import json
import runpy
from typing import Annotated
from urllib.parse import urlencode

import psycopg
import pytest
import sqlalchemy
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from fastapi import Body
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from pydantic import TypeAdapter

from orderwright import outbox
from orderwright.commands import Address, CancelOrder, CommandResult
from orderwright.events import Envelope, OrderPlaced
from orderwright.infrastructure.postgres import migrate
from orderwright.models import Order, Page
from tests.kit.checker.decryption import MASTER_KEY
from tests.kit.docs import page
from tests.kit.orders import order_document
from tests.kit.program import Program
from tests.kit.waiting import await_that

GUIDE = page.Page("docs/how-to/submit-orders.md")
MODELS = """
from sqlalchemy import NullPool, create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

engine = create_engine(URL, poolclass=NullPool)

class Base(DeclarativeBase):
    pass

class Basket(Base):
    __tablename__ = "baskets"
    order_id: Mapped[str] = mapped_column(primary_key=True)
    email: Mapped[str]
"""
API = """
from fastapi import FastAPI
from sqlalchemy.orm import Session
from orderwright import outbox

app = FastAPI()

@app.post("/checkout")
def checkout(order: dict) -> str:
    with Session(engine) as session, session.begin():
        session.add(Basket(order_id=order["order_id"], email=order["email"]))
        return outbox.submit(session, order)
"""
STEPS = """
import json
import logging
import sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration
from sentry_sdk.transport import Transport
from sqlalchemy.orm import Session
from orderwright import CustomStep
from store import Basket, engine

class FileTransport(Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with open("sentry.jsonl", "a") as file:
                print(json.dumps(event), file=file)

errors = LoggingIntegration(event_level=logging.ERROR)
sentry_sdk.init(dsn="http://key@127.0.0.1/1", transport=FileTransport, integrations=[errors])

def book(order, key):
    with Session(engine) as session:
        raise LookupError(f"no account for {session.get(Basket, order.order_id).email}")

erp = CustomStep("erp", before="authorize", run=book)
"""
CUSTOM_PROJECTION = """CREATE TABLE revenue (day date PRIMARY KEY);
INSERT INTO projection_versions VALUES ('revenue', 'live', 1, '{"revenue": {}}', '', '{}')"""


@pytest.fixture
def app(orderwright_pipeline, tmp_path):
    page.Page("docs/how-to/python-client.md").write_files(tmp_path)
    module = runpy.run_path(tmp_path / "shop_api.py")
    yield module["app"]
    asyncio.run(module["orders"].close())


def post(app, path, body=None):
    """Send one request through ASGI, and return the status and the JSON body."""
    sent = []

    async def receive():
        return {"type": "http.request", "body": json.dumps(body).encode()}

    async def send(message):
        sent.append(message)

    scope = {"type": "http", "method": "POST", "path": path, "query_string": b""}
    asyncio.run(app(scope | {"headers": [(b"content-type", b"application/json")]}, receive, send))
    return sent[0]["status"], json.loads(sent[1]["body"])


def test_a_route_takes_an_order_and_returns_what_was_submitted(app):
    fields = {"ordered_at": "2026-01-02T03:04:05Z", "not_before": "2026-02-01T00:00:00Z", "channel": "market"}
    status, order = post(app, "/orders", order_document(**fields))
    assert status == 200
    assert {name: order[name] for name in fields} == fields
    assert {"OrderInput", "LineInput", "Order", "Parcel"} <= set(app.openapi()["components"]["schemas"])


def test_a_misspelled_or_invalid_field_is_refused(app):
    line = {"sku": "cup", "quantity": 1, "amount": 500, "digitl": True}
    orders = {
        "not_befor": order_document(not_befor="2027-01-01"),
        "digitl": order_document("o1", line),
        "total": order_document(total=1),
    }
    for field, order in orders.items():
        status, body = post(app, "/orders", order)
        assert status == 422
        assert field in str(body)


def test_a_route_returns_each_result_with_or_without_an_annotation(app, orderwright_pipeline):
    client = orderwright_pipeline.client
    orderwright_pipeline.receive_stock("cup", 9)
    orderwright_pipeline.receive_stock("pot", 3)
    client.submit_many([order_document("shipped"), order_document("cancelled")])
    cancelled = client.execute(CancelOrder("cancelled"))
    orderwright_pipeline.run_until_idle()
    order = client.get_order("shipped", personal_data=True)
    too_late = client.execute(CancelOrder("shipped"))
    assert all([order.parcels, order.customer.ship_to, cancelled.effect.units, too_late.refusal])
    results = [
        (Order, order),
        (Page[Order], client.list_orders()),
        (CommandResult, cancelled),
        (CommandResult, too_late),
        (Envelope[OrderPlaced], next(client.events(types=[OrderPlaced]))),
    ]
    for number, (kind, result) in enumerate(results):
        app.post(f"/typed/{number}", response_model=kind)(returning(result))
        app.post(f"/plain/{number}")(returning(result))
        expected = json.loads(json.dumps(result.to_dict()))
        assert post(app, f"/typed/{number}") == (200, expected)
        assert json.loads(json.dumps(post(app, f"/plain/{number}")).replace("+00:00", "Z")) == [200, expected]
    assert TypeAdapter(Order).validate_python(order.to_dict()) == order
    assert "CommandResult" in app.openapi()["components"]["schemas"]


def returning(result):
    return lambda: result


def test_a_value_can_be_a_body(app):
    @app.post("/city")
    def city(address: Annotated[Address, Body()]) -> str:
        return address.city

    assert post(app, "/city", order_document()["ship_to"]) == (200, "Oslo")
    assert post(app, "/city", {"city": "Oslo"})[0] == 422


@pytest.fixture
def alembic(python):
    return lambda *arguments: python("-m", "alembic", *arguments)


@pytest.fixture
def project(tmp_path, empty_database, alembic):
    """Write a project, migrate it as the guide says, and return its SQLAlchemy URL."""
    url = f"postgresql+psycopg://?{urlencode(conninfo_to_dict(empty_database))}"
    (tmp_path / "store.py").write_text(f"URL = {url!r}{MODELS}{API}")
    (tmp_path / "steps.py").write_text(STEPS)
    alembic("init", "revisions")
    env = tmp_path / "revisions" / "env.py"
    imports = "import store\nfrom orderwright import outbox\n"
    edit(env, "target_metadata = None", f"{imports}target_metadata = store.Base.metadata")
    edit(env, "connectable.connect()", "store.engine.connect()")
    edit(env, "connection=connection,", f"connection=connection, {GUIDE.span('include_object=')},")
    edit(tmp_path / "alembic.ini", "driver://user:pass@localhost/dbname", url.replace("%", "%%"))
    alembic("revision", "--autogenerate")
    [revision] = tmp_path.glob("revisions/versions/*.py")
    edit(revision, "from alembic import op\n", f"from alembic import op\n{imports}")
    edit(revision, "op.create_table(", f"{GUIDE.span('outbox.create_table(op')}\n    op.create_table(")
    alembic("upgrade", "head")
    return url


def edit(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def test_sentry_gets_the_exception_of_a_step_with_the_order_and_the_step(project, tmp_path, empty_database, simulator):
    migrate.up(empty_database)
    settings = {
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_OUTBOX_URL": project,
        "ORDERWRIGHT_CUSTOM_STEPS": "steps:erp",
        "ORDERWRIGHT_MASTER_KEY": MASTER_KEY,  # in development, the log would show the exception's message
    }
    program = Program(tmp_path, settings)
    app = runpy.run_path(tmp_path / "store.py")["app"]
    assert post(app, "/checkout", order_document("WEB-1", email="customer@example.com")) == (200, "WEB-1")
    received = tmp_path / "sentry.jsonl"
    with program.running("intake"), program.running("worker") as worker:
        worker.await_output("in book")
        await_that(received.exists)
        result = worker.stop()
    event = json.loads(received.read_text().splitlines()[0])
    [exception] = event["exception"]["values"]
    assert (exception["type"], exception["value"]) == ("LookupError", "no account for customer@example.com")
    assert exception["stacktrace"]["frames"][-1]["function"] == "book"
    assert (event["extra"]["order_id"], event["extra"]["step"]) == ("WEB-1", "erp")
    assert result.code == 0
    assert "customer@example.com" not in result.err


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize(("schema", "own_table"), [("public", "wishlists"), ("orderwright", "events")])
def test_autogenerate_drops_only_the_applications_own_table(
    project, alembic, empty_database, tmp_path, schema, own_table
):
    installation = make_conninfo(empty_database, options=f"--search_path={schema}")
    edit(tmp_path / "revisions" / "env.py", "connection=connection,", "connection=connection, include_schemas=True,")
    tables = "SELECT schemaname, tablename FROM pg_tables"
    with psycopg.connect(installation, autocommit=True) as connection:
        connection.execute(f"CREATE SCHEMA IF NOT EXISTS {schema}; CREATE TABLE public.{own_table} (id int)")
        migrate.up(installation)
        connection.execute(CUSTOM_PROJECTION)
        before = set(connection.execute(tables))
        alembic("revision", "--autogenerate")
        alembic("upgrade", "head")
        assert before - set(connection.execute(tables)) == {("public", own_table)}
    assert ("public", "orderwright_outbox") in before
    assert not any("drop_index" in path.read_text() for path in tmp_path.glob("revisions/versions/*.py"))


@pytest.mark.parametrize(
    "cause",
    [
        pytest.param("SET ROLE pg_monitor", id="no-privilege"),
        pytest.param(
            "CREATE TABLE later (); INSERT INTO orderwright_migrations VALUES (9999, '9999_later', '', now(), '0')",
            id="newer-schema",
        ),
    ],
)
def test_autogenerate_drops_nothing_if_it_cannot_list_all_of_orderwrights_tables(database, cause):
    engine = sqlalchemy.create_engine(
        "postgresql+psycopg://", connect_args=conninfo_to_dict(database), poolclass=sqlalchemy.NullPool
    )
    models = sqlalchemy.MetaData()
    baskets = sqlalchemy.Table("baskets", models, sqlalchemy.Column("id", sqlalchemy.Integer))
    with engine.connect() as connection:
        connection.exec_driver_sql(f"{CUSTOM_PROJECTION}; {cause}")
        context = MigrationContext.configure(connection, opts={"include_object": outbox.alembic_filter(connection)})
        [(operation, table)] = compare_metadata(context, models)
    assert (operation, table.name) == ("add_table", baskets.name)
