"""A real Prometheus server scrapes a running pipeline during a carrier outage."""

import re
from contextlib import ExitStack

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright import outbox
from tests.kit.faults.proxy import Proxy
from tests.kit.paths import ROOT
from tests.kit.program import order_file
from tests.kit.servers.ports import reserve_ports
from tests.kit.servers.prometheus import promtool, require_prometheus, running_prometheus, scrape
from tests.kit.waiting import await_that
from tests.system.deploy.monitoring_files import DASHBOARD_QUERIES, RULES

ORDERS = 8
ROLES = ("worker", "worker", "relay", "projector", "intake", "keeper")
FIRING = 'ALERTS{alertstate="firing"}'
SELECTOR = re.compile(r"\b(?:orderwright|process)_\w+(?:\{[^}]*\})?")


@pytest.mark.night
def test_a_carrier_outage_fires_and_resolves_the_breaker_alert(program, simulator, database, empty_database, tmp_path):
    require_prometheus()
    with psycopg.connect(empty_database) as connection:
        outbox.create_table(connection)
    web_port, unused_port, *ports = reserve_ports(len(ROLES) + 3)
    program.environment |= {
        "ORDERWRIGHT_METRICS_ADDRESS": f"127.0.0.1:{ports[0]}-{ports[-1]}",
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_OUTBOX_URL": empty_database,
        "ORDERWRIGHT_BREAKER_MINIMUM_CALLS": "4",
        "ORDERWRIGHT_BREAKER_OPEN_CAP_S": "2",
        "ORDERWRIGHT_BREAKER_RELEASE_FLOOR": "100",
        "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.0/8",
    }
    program.call("stock", "receive", "MAIN", "TEA", "100", "--delivery", "D-1")
    assert program.call("webhooks", "add", f"http://127.0.0.1:{unused_port}/", "--event", "order.*").code == 0
    with psycopg.connect(database) as connection:  # a shop and a subscription that lag too little for an alert
        connection.execute("INSERT INTO shops VALUES ('main', now(), now(), now(), now())")
        connection.execute("INSERT INTO subscriptions (name, position, is_scheduled) VALUES ('erp', 0, true)")
    rules = {"groups": [{"name": "without delays", "rules": [{**rule, "for": "0s"} for rule in RULES]}]}
    with ExitStack() as stack:
        prometheus = stack.enter_context(running_prometheus(tmp_path, [web_port, *ports], rules))
        processes = [stack.enter_context(program.running(role)) for role in ROLES]
        processes.append(stack.enter_context(program.running("web", "--serve=metrics", f"--port={web_port}")))

        def expect(expression, values, *labels):
            result = lambda: prometheus.query(expression, *labels)  # noqa: E731 - used twice
            await_that(lambda: result() == values, lambda: f"{expression} is {result()}", within_s=60, interval_s=0.2)

        expect("sum by (role) (orderwright_process_ready)", dict.fromkeys([*ROLES, "web"], 1) | {"worker": 2}, "role")
        expect(FIRING, {}, "alertname")

        simulator.behave(faults_of={"label": {"unavailable": 1.0}})
        program.call("submit", str(order_file(tmp_path / "orders.jsonl", ORDERS)))
        expect(FIRING, {"OrderwrightBreakerOpen carrier": 1}, "alertname", "service")
        expect("sum by (step) (orderwright_jobs{step='label'})", {"label": ORDERS}, "step")
        expect("group by (service) (orderwright_oldest_due_job_age_seconds > 0)", {"carrier": 1}, "service")
        expect("group(orderwright_outgoing_webhook_lag_seconds > 0)", {"": 1})  # no sender is running
        expect("group by (subscription) (orderwright_subscription_lag_seconds > 0)", {"erp": 1}, "subscription")
        for query in DASHBOARD_QUERIES:
            expect(f"group({query})", {"": 1})
        for selector in set(SELECTOR.findall(" ".join([*DASHBOARD_QUERIES, *(rule["expr"] for rule in RULES)]))):
            expect(f"group({selector})", {"": 1})

        simulator.reset()
        expect('ALERTS{alertname="OrderwrightBreakerOpen"}', {})
        expect("orderwright_orders > 0", {"closed": ORDERS}, "stage")
        expect('sum(orderwright_events_total{type="OrderClosed"})', {"": ORDERS})
        expect('sum(orderwright_calls_total{step="label",outcome="ok"})', {"": ORDERS})
        for step in ("risk", "allocate", "label", "close"):
            expect(f'sum(orderwright_job_attempts_total{{step="{step}",outcome="completed"}})', {"": ORDERS})
        check_exported_metrics([scrape(port) for port in (web_port, *ports)])
        assert [process.stop().code for process in processes] == [0] * len(processes)


def check_exported_metrics(responses):
    """The metrics pass promtool's lint, contain no order data, and match the manual."""
    for response in responses:
        promtool("check", "metrics", stdin=response)
        assert not re.search(r"A-\d|TEA|127\.0", response)
    manual = (ROOT / "docs/operations/monitoring.md").read_text()
    exported = re.findall(r"# TYPE (orderwright_\w+)", "".join(responses))
    assert set(exported) == set(re.findall(r"[|,] `(orderwright_\w+)", manual))


def test_the_pipeline_metrics_report_a_database_outage_and_recover(program, database):
    server, [port] = conninfo_to_dict(database), reserve_ports(1)
    with Proxy("127.0.0.1", int(str(server["port"]))) as proxy:
        dsn = make_conninfo(database, host="127.0.0.1", port=proxy.port)
        with program.running("web", "--serve=metrics", f"--port={port}", DATABASE_URL=dsn) as web:
            web.await_output("listening")
            proxy.refuse()
            proxy.reset()
            assert re.findall(r"(?m)^\w.*", scrape(port)) == ["orderwright_database_up 0.0"]
            proxy.heal()
            await_that(lambda: "orderwright_database_up 1" in scrape(port), interval_s=0.2)
