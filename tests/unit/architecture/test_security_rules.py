"""Product-wide security rules: listening addresses, parameterized SQL and the documented input limits."""

import re
import tomllib
from pathlib import Path

import pytest

from orderwright.application.back_office.api import submission
from orderwright.application.pipeline.engine.retry import MAX_REQUESTED_DELAY_S
from orderwright.application.pipeline.submission import parse, schema, validation_errors
from orderwright.application.support.concurrency import retry_after
from orderwright.application.support.files import json_stream_splitter, secret_files, text_files
from orderwright.entrypoints.web import server
from orderwright.entrypoints.web.customer import app as customer_page
from orderwright.infrastructure.gateways import connection
from orderwright.infrastructure.messaging import wakeups
from orderwright.infrastructure.messaging.settings import BrokerSettings
from tests.kit.paths import ROOT
from tests.kit.program import Program

SECURITY = (ROOT / "docs" / "operations" / "security.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("host", ["0.0.0.0", "localhost.example"])
def test_simulator_requires_exposed_flag_for_non_loopback_hosts(tmp_path: Path, host: str) -> None:
    program = Program(tmp_path, {"ORDERWRIGHT_DATA_DIR": str(tmp_path)})
    result = program.call("simulator", "--host", host)
    assert result.code == 2
    assert "--exposed" in result.err


def test_sql_injection_lint_rule_is_enforced() -> None:
    """Ruff's S608 is enabled without exceptions in product code; `make check` enforces it."""
    lint = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["ruff"]["lint"]
    assert lint["select"] == ["ALL"]
    assert not {"S", "S6", "S608"} & set(lint["ignore"])
    for directory in ("domain", "application", "infrastructure", "workers", "entrypoints", "migrations"):
        assert not {"S", "S608"} & set(lint.get("per-file-ignores", {}).get(f"{directory}/**", []))
        for path in (ROOT / directory).rglob("*.py"):
            assert "S608" not in path.read_text(encoding="utf-8"), path


@pytest.mark.parametrize(
    ("label", "limits"),
    [
        ("Order document", [parse.MAX_BYTES, parse.MAX_VALUES, schema.MAX_LINES]),
        ("Line quantity", [schema.MAX_QUANTITY]),
        ("Validation errors", [validation_errors.MAX_ERRORS]),
        ("Wake-up message", [wakeups.MAX_BYTES, wakeups.MAX_ORDERS]),
        ("Broker message", [BrokerSettings(url="memory://").body_limit]),
        ("Service response", [connection.MAX_HEADER_BYTES, connection.MAX_BODY_BYTES]),
        ("Service's `Retry-After`", [int(retry_after.MAX_RETRY_AFTER_S), int(MAX_REQUESTED_DELAY_S)]),
        ("Secret file", [secret_files.MAX_SECRET_BYTES]),
        ("Order or stock file", [json_stream_splitter.MAX_LINE_BYTES]),
        ("CSV line", [text_files.MAX_LINE_LENGTH]),
        ("Body, if the process serves the API", [submission.MAX_REQUEST_BYTES]),
        ("Body in other processes", [server.MAX_BODY_BYTES, customer_page.MAX_FORM_BYTES]),
        ("URL and headers", [server.MAX_HEADER_BYTES]),
        ("Concurrent requests", [server.BATCHED_THREADS, server.THREADS]),
        ("Waiting requests", [server.MAX_QUEUED, int(server.QUEUE_TIMEOUT_S), int(server.STALL_TIMEOUT_S)]),
        ("Connections per process", [server.MAX_CONNECTIONS]),
    ],
)
def test_documented_limits_match_the_code(label: str, limits: list[int]) -> None:
    [line] = [line for line in SECURITY.splitlines() if line.startswith(f"| {label}")]
    documented = [int(number.replace(",", "")) for number in re.findall(r"\d[\d,]*", line)]
    assert documented[: len(limits)] == limits


def test_files_named_in_the_security_guide_exist() -> None:
    for name in re.findall(r"`([a-z_/]+\.py)`", SECURITY):
        assert (ROOT / "tests" / name).is_file() or (ROOT / name).is_file(), name
