"""The first `submit` imports only what it needs. `python -m benchmarks.client_startup` measures the effect."""

import json
import os
import subprocess
import sys

import pytest

from tests.kit.program import order_line

PROGRAM = """
import json, sys
from orderwright import Accepted, Client, Refusal

with Client.connect(**json.loads(sys.argv[1])) as client:
    assert isinstance(client.submit(json.loads(sys.argv[2])), Accepted)
    print(*sys.modules)
"""
NEVER = {
    *("babel", "jinja2", "openpyxl", "PIL", "prometheus_client", "pypdf", "rich", "typer", "werkzeug"),
    "structlog",  # use `application.support.diagnostics.logger`
    "orderwright.application.back_office.api.routes",
    "orderwright.application.pipeline.engine.batch_processor",
    "orderwright.entrypoints.bootstrap.processes",
    "orderwright.infrastructure.embedded",
}
ONLY_FOR_HTTP = {"urllib3"}
ONLY_FOR_THE_DATABASE = {"asyncio", "cryptography", "kombu", "psycopg", "pydantic", "orderwright.infrastructure"}


@pytest.mark.process
def test_the_first_submit_imports_no_heavy_module_that_it_does_not_need(target, tmp_path) -> None:
    command = [sys.executable, "-X", "importtime", "-c", PROGRAM, json.dumps(target), order_line(1)]
    variables = {**os.environ, "ORDERWRIGHT_BROKER_URL": "pgmq://"}
    log = tmp_path / "imports.log"
    with log.open("w") as stderr:
        modules = subprocess.check_output(command, cwd=tmp_path, env=variables, stderr=stderr, text=True, timeout=60)

    heavy = set(modules.split()) & (NEVER | ONLY_FOR_HTTP | ONLY_FOR_THE_DATABASE)
    assert heavy == (ONLY_FOR_HTTP if "token" in target else ONLY_FOR_THE_DATABASE), f"{log} shows the importers"
