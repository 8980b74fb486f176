"""Run the commands of the optional services as processes, with the manifests' variables and the writer's privileges."""

import json
import secrets
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
import urllib3
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.application.support.diagnostics import heartbeat_probes
from orderwright.infrastructure.postgres import grants
from tests.kit.program import Program
from tests.kit.servers.smtp import SHIP_FROM_TOML, smtp_server
from tests.kit.servers.stripe import signed
from tests.kit.waiting import await_that
from tests.system.deploy.services import SERVICES, Definition, drop_roles, kubernetes

pytestmark = pytest.mark.process


def compose(name: str) -> Definition:
    return SERVICES[name].get("command", []), SERVICES[name]["environment"]


@pytest.fixture
def writer_url(database: str) -> Iterator[str]:
    name = f"ow_writer_{secrets.token_hex(4)}"
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(sql.SQL("CREATE ROLE {} LOGIN PASSWORD 'p'").format(sql.Identifier(name)))
    grants.grant(database, {"writer": name})
    yield make_conninfo(database, user=name, password="p")
    drop_roles(database, [name])


@pytest.mark.parametrize("definition_of", [compose, kubernetes])
def test_the_optional_services_start_and_an_erasure_is_logged(tmp_path: Path, writer_url: str, definition_of) -> None:
    def program(name: str) -> Program:
        """Keep only the variables that name files, because the others name hosts of the installation."""
        paths = {key: tmp_path / Path(value).name for key, value in definition_of(name)[1].items() if value[:1] == "/"}
        variables = paths | {"ORDERWRIGHT_RUNTIME_DIR": tmp_path / name, "ORDERWRIGHT_DATA_DIR": tmp_path / "data"}
        return Program(tmp_path / "work", {key: str(path) for key, path in variables.items()})

    def url(name: str, path: str) -> str:
        await_that((tmp_path / f"{name}.port").exists)
        return f"http://127.0.0.1:{int((tmp_path / f'{name}.port').read_text())}{path}"

    (tmp_path / "work").mkdir()
    with ExitStack() as stack:
        mail = stack.enter_context(smtp_server())
        files = {
            "database_url": writer_url,
            "broker_url": "memory://",
            "master_key": secrets.token_hex(24),
            "orderwright.toml": f'service_token = "s"\nmail_service = "smtp://127.0.0.1:{mail.port}"\n'
            'alert_mail = "staff@shop.example"\nmail_from = "orders@shop.example"\n'
            f"{SHIP_FROM_TOML}"
            f'customer_url = "https://orders.shop.example"\ncustomer_link_keys = "{secrets.token_hex(32)}"\n',
        }
        for name, text in files.items():
            (tmp_path / name).write_text(text)
        assert program("cli").call("users", "add", "ada", "--role", "administer", "--no-password").code == 0
        assert program("cli").call("customers", "erase", "c-1234", "--reason", "request", "--yes").code == 0
        assert (tmp_path / "forgotten.jsonl").exists()
        for name in ("dashboard", "webhooks", "customer"):
            address = ["--host=127.0.0.1", "--port=0", f"--port-file={tmp_path}/{name}.port"]
            stack.enter_context(program(name).running(*definition_of(name)[0][:3], *address))
        stack.enter_context(program("alerts").running(*definition_of("alerts")[0]))
        for name in ("dashboard", "webhooks", "customer", "alerts"):
            probe = ["ready", "--runtime-dir", str(tmp_path / name)]
            await_that(lambda probe=probe: heartbeat_probes.main(probe) == 0, f"{name} is ready", interval_s=0.1)

        http = stack.enter_context(urllib3.PoolManager(timeout=20))
        assert b"password" in http.request("GET", url("dashboard", "/")).data
        assert b"This link does not work" in http.request("GET", url("customer", "/")).data
        body = json.dumps({"key": "1:auth:1"}).encode()
        headers = {"Orderwright-Signature": signed(body, "s")}
        assert http.request("POST", url("webhooks", "/webhooks/services"), body=body, headers=headers).status == 200
