"""Run the processes of a connected shop with the manifests' commands and separate database roles."""

import json
import secrets
from contextlib import ExitStack, closing

import psycopg
import pytest
import urllib3
from psycopg import sql
from psycopg.conninfo import make_conninfo

from orderwright.application.support.diagnostics import heartbeat_probes
from orderwright.infrastructure.postgres import grants
from tests.kit.program import Program
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.kit.waiting import await_that
from tests.system.deploy.services import drop_roles, kubernetes

pytestmark = pytest.mark.process


@pytest.fixture
def urls(database):
    names = {kind: f"ow_{kind}_{secrets.token_hex(4)}" for kind in ("writer", "reader", "keys")}
    with psycopg.connect(database, autocommit=True) as connection:
        for name in names.values():
            connection.execute(sql.SQL("CREATE ROLE {} LOGIN PASSWORD 'p'").format(sql.Identifier(name)))
    grants.grant(database, names)
    yield {kind: make_conninfo(database, user=name, password="p") for kind, name in names.items()}
    drop_roles(database, names.values())


def test_a_webhook_with_a_large_order_makes_the_process_import_it(tmp_path, urls):
    with ExitStack() as stack:
        fake = stack.enter_context(closing(FakeWooCommerce(live=True)))
        http = stack.enter_context(urllib3.PoolManager(timeout=20))
        fake.add_product("CUP", stock=5)
        shop = {"platform": "woocommerce", "url": fake.url, "poll_s": 3600, "publish_stock": True}
        common = {"DATABASE_URL": urls["writer"], "ORDERWRIGHT_BROKER_URL": "memory://"}
        program = Program(tmp_path, common | {"ORDERWRIGHT_SHOPS": json.dumps({"main": shop})})

        def credentials(*names):
            for name in names:
                (tmp_path / name).write_text(fake.settings()[name])
            return {f"ORDERWRIGHT_SHOP_MAIN_{name.upper()}_FILE": str(tmp_path / name) for name in names}

        def serve(name, **variables):
            file = tmp_path / f"{name}.port"
            stack.enter_context(
                program.running("web", f"--serve={name}", "--port=0", f"--port-file={file}", **variables)
            )
            await_that(file.exists)
            return f"http://127.0.0.1:{int(file.read_text())}/{name}"

        keys = {"ORDERWRIGHT_MASTER_KEY": secrets.token_hex(24), "ORDERWRIGHT_KEYS_URL": urls["keys"]}
        keys |= credentials("key", "secret")
        assert fake.secret not in program.call("config", "show", "--json", **keys).out
        assert program.call("stock", "receive", "MAIN", "CUP", "3", "--delivery", "D-1", **keys).code == 0
        assert program.call("shops", "sync", "main", "--since", "1h", **keys).code == 0
        requests = fake.request_count
        variables = keys | {"ORDERWRIGHT_RUNTIME_DIR": str(tmp_path / "run")}
        process = stack.enter_context(program.running(*kubernetes("shop-sync")[0], **variables))
        webhooks = serve("webhooks", **credentials("webhook_secret")) + "/shops/main"
        metrics = serve("metrics", DATABASE_URL=urls["reader"], ORDERWRIGHT_SHOPS="{}")
        await_that(lambda: heartbeat_probes.main(["ready", "--runtime-dir", str(tmp_path / "run")]) == 0)
        await_that(lambda: fake.request_count > requests)

        assert http.request("POST", webhooks, body=b"webhook_id=1").status == 200
        order = fake.checkout({"CUP": 1})
        fake.orders[int(order)]["meta_data"].append({"id": 1, "key": "_plugin_data", "value": "x" * 1_500_000})
        fake.change_address(order, "Torstraße 2")
        headers, body = fake.webhooks[-1]
        assert len(body) > 1_500_000
        fake.orders[int(order)]["meta_data"].pop()
        assert http.request("POST", webhooks, body=body, headers=headers).status == 200
        await_that(lambda: process.has_output('"import"'), process.log.read_text)
        assert b'orderwright_shop_failing{shop="main"} 0.0' in http.request("GET", metrics).data

        (subscription,) = program.call("subscriptions", "list", "--json").json()
        refused = program.call("subscriptions", "delete", subscription["name"], "--yes")
        assert (refused.code, "shops disconnect main" in refused.err) == (2, True)
        assert process.stop().code == 0
        without_shop = {name: value for name, value in keys.items() if "_SHOP_" not in name}
        disconnected = program.call("shops", "disconnect", "main", ORDERWRIGHT_SHOPS="{}", **without_shop)
        assert (disconnected.code, "held the order" in disconnected.err) == (0, True)
        assert program.call("subscriptions", "list", "--json").json() == []
