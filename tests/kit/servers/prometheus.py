"""Run Prometheus on 127.0.0.1, and its command-line tool promtool."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import urlopen

import pytest

from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

REQUIRE_PROMETHEUS = "ORDERWRIGHT_TEST_REQUIRE_PROMETHEUS"


def require_prometheus() -> None:
    """Skip the test if Prometheus is missing, or fail it if Prometheus is required."""
    if shutil.which("prometheus") and shutil.which("promtool"):
        return
    if os.environ.get(REQUIRE_PROMETHEUS) == "1":
        pytest.fail(f"prometheus or promtool is not installed, but {REQUIRE_PROMETHEUS}=1", pytrace=False)
    pytest.skip("prometheus or promtool is not installed (Debian: apt install prometheus)")


def promtool(*arguments: str | Path, stdin: str = "") -> None:
    """Fail with promtool's output unless it succeeds."""
    require_prometheus()
    command = ["promtool", *map(str, arguments)]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def scrape(port: int) -> str:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as response:
        return str(response.read().decode())


class Prometheus:
    """A client of the query API."""

    def __init__(self, port: int) -> None:
        self._url = f"http://127.0.0.1:{port}/api/v1/query"

    def query(self, expression: str, *labels: str) -> dict[str, float]:
        """Return the current values. Each key joins the values of `labels` with spaces."""
        with urlopen(f"{self._url}?{urlencode({'query': expression})}", timeout=30) as response:
            rows = json.load(response)["data"]["result"]
        return {" ".join(row["metric"].get(name, "") for name in labels): float(row["value"][1]) for row in rows}


@contextmanager
def running_prometheus(folder: Path, ports: Iterable[int], rules: dict[str, Any]) -> Iterator[Prometheus]:
    """Scrape these ports of 127.0.0.1 and evaluate the rules once per second."""
    targets = [f"127.0.0.1:{port}" for port in ports]
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "orderwright", "static_configs": [{"targets": targets}]}],
    }
    (folder / "prometheus.yml").write_text(json.dumps(config))
    (folder / "rules.yml").write_text(json.dumps(rules))
    port, log = reserve_port(), folder / "prometheus.log"
    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address=127.0.0.1:{port}"]
    with log.open("w") as file, subprocess.Popen(["prometheus", *options], cwd=folder, stderr=file) as process:
        try:
            await_that(lambda: "ready to receive web requests" in log.read_text(), log.read_text)
            yield Prometheus(port)
        finally:
            process.kill()
