"""Load the Prometheus alert rules and the Grafana dashboard's queries for tests."""

import json

import yaml

from tests.kit.paths import ROOT

DEPLOY = ROOT / "deploy"
RULES_FILE = DEPLOY / "prometheus/alerts.yml"
RULES = yaml.safe_load(RULES_FILE.read_text())["groups"][0]["rules"]
DASHBOARD_QUERIES = [
    target["expr"].replace("$__rate_interval", "5m")
    for panel in json.loads((DEPLOY / "grafana/orderwright.json").read_text())["panels"]
    for target in panel["targets"]
]
