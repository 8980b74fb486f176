"""Evaluate the alert rules, with their real thresholds and durations, and dashboard queries with promtool."""

import json
import re

import pytest

from tests.kit.servers.prometheus import promtool
from tests.system.deploy.monitoring_files import DASHBOARD_QUERIES, DEPLOY, RULES, RULES_FILE

HEALTHY = {"database_up": 1} | {f'process_ready{{role="{role}"}}': 1 for role in ("worker", "relay", "projector")}
DELAYED = {'oldest_due_job_age_seconds{step="label",service="carrier"}': 400}
FAILING = {'calls_total{service="carrier",outcome="unknown"}': "0+10"}
OPEN = {'breaker_state{service="carrier",state="open"}': 1, 'breaker_state{service="carrier",state="closed"}': 0}
LAGGING = {'projection_lag_seconds{projection="attention"}': 90}
UNREAD = {'subscription_lag_seconds{subscription="erp"}': 90, 'subscription_max_lag_seconds{subscription="erp"}': 60}
UNDELIVERED = {'outgoing_webhook_lag_seconds{endpoint_id="1"}': 900}
SHOP_DOWN = {'shop_lag_seconds{shop="main"}': 900, 'shop_failing{shop="main"}': 1}
# The series that differ from a healthy pipeline, and the only alert that fires. "_" is a missing sample.
SCENARIOS = [
    ({}, None),
    ({"database_up": 0}, "MetricsUnavailable"),
    ({"database_up": "_"}, "MetricsUnavailable"),
    ({'process_ready{role="relay"}': "_"}, "RoleMissing"),
    ({'process_ready{role="worker"}': 0}, "ProcessNotReady"),
    ({**OPEN, **DELAYED, **FAILING, 'attention_items{kind="breaker"}': 1}, "BreakerOpen"),
    ({**OPEN, **DELAYED, 'breaker_forced{service="carrier"}': 1}, "OverrideActive"),
    ({**FAILING, 'calls_total{service="carrier",outcome="ok"}': "0+50"}, "CallsFailing"),
    ({**FAILING, 'calls_total{service="carrier",outcome="declined"}': "0+500"}, None),
    ({**FAILING, 'outage_jobs{service="carrier"}': 1, 'attention_items{kind="breaker"}': 1}, "ServiceFailing"),
    (DELAYED, "JobsDelayed"),
    ({**DELAYED, 'step_paused{step="label"}': 1}, "OverrideActive"),
    ({"dead_letters": 1, 'attention_items{kind="dead_letter"}': 1}, "DeadLetters"),
    ({'attention_items{kind="dispute"}': 1}, "OrdersNeedAttention"),
    (LAGGING, "ProjectionLagging"),
    ({**LAGGING, 'projection_stopped{projection="attention"}': 1}, "ProjectionStopped"),
    (UNREAD, "SubscriptionLagging"),
    ({**UNREAD, 'subscription_max_lag_seconds{subscription="erp"}': 90_000}, None),
    ({**UNREAD, 'subscription_failing{subscription="erp"}': 1}, "SubscriptionFailing"),
    ({"outbox_up": 1, "outbox_lag_seconds": 1}, None),
    ({"outbox_up": 1, "outbox_lag_seconds": 90}, "OutboxDelayed"),
    ({"outbox_up": 0}, "OutboxUnreadable"),
    ({"incoming_webhook_lag_seconds": 70}, "IncomingWebhooksDelayed"),
    (UNDELIVERED, "OutgoingWebhooksDelayed"),
    ({**UNDELIVERED, 'outgoing_webhook_enabled{endpoint_id="1"}': 0}, "WebhookEndpointDisabled"),
    ({'shop_lag_seconds{shop="main"}': 30, 'shop_failing{shop="main"}': 0}, None),
    *(({series: value}, "ShopNotSynchronized") for series, value in SHOP_DOWN.items()),
    (SHOP_DOWN, "ShopNotSynchronized"),
    ({**SHOP_DOWN, 'breaker_state{service="shop:main",state="open"}': 1}, "BreakerOpen"),
]


@pytest.mark.process
def test_promtool_accepts_the_configuration_and_rules():
    promtool("check", "config", DEPLOY / "prometheus/prometheus.yml")


@pytest.mark.process
def test_each_problem_fires_exactly_one_alert(tmp_path):
    assert {f"Orderwright{alert}" for _, alert in SCENARIOS if alert} == {rule["alert"] for rule in RULES}
    firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
    tests = []
    for changes, alert in SCENARIOS:
        series = [
            {"series": f"orderwright_{name}", "values": f"{value}x250"}
            for name, value in {**HEALTHY, **changes}.items()
        ]
        samples = [{"labels": f'{{alertname="Orderwright{alert}"}}', "value": 1}] if alert else []
        checks = [{"expr": firing, "eval_time": "1m"}, {"expr": firing, "eval_time": "250m", "exp_samples": samples}]
        tests.append({"name": str(changes), "interval": "1m", "input_series": series, "promql_expr_test": checks})
    file = tmp_path / "tests.yml"
    file.write_text(json.dumps({"rule_files": [str(RULES_FILE)], "evaluation_interval": "10m", "tests": tests}))
    promtool("test", "rules", file)


@pytest.mark.process
def test_the_cpu_and_memory_panels_show_each_process_once(tmp_path):
    values = {
        'orderwright_process_ready{instance="a",role="worker"}': "1",
        'orderwright_process_ready{instance="a",role="relay"}': "0",
        'orderwright_process_ready{instance="b",role="worker"}': "1",
        'process_cpu_seconds_total{instance="a"}': "0+120",
        'process_cpu_seconds_total{instance="b"}': "0+60",
        'process_resident_memory_bytes{instance="a"}': "2",
        'process_resident_memory_bytes{instance="b"}': "1",
    }
    series = [{"series": name, "values": f"{value}x10"} for name, value in values.items()]
    samples = [
        {"labels": '{instance="a",role="run"}', "value": 2},
        {"labels": '{instance="b",role="worker"}', "value": 1},
    ]
    queries = [query for query in DASHBOARD_QUERIES if re.search("process_(cpu|resident)", query)]
    assert len(queries) == 2
    checks = [{"expr": query, "eval_time": "10m", "exp_samples": samples} for query in queries]
    file = tmp_path / "tests.yml"
    file.write_text(json.dumps({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": checks}]}))
    promtool("test", "rules", file)


def test_every_alert_links_to_its_runbook_entry():
    page = "docs/operations/runbook.md"
    headings = re.findall(r"^### (.+)$", (DEPLOY.parent / page).read_text(), re.MULTILINE)
    links = {rule["alert"]: rule["annotations"]["runbook"] for rule in RULES}
    assert links == {heading: f"{page}#{heading.lower()}" for heading in headings}
