"""Start, scale, inspect and stop the Docker Compose installation under test."""

import json
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path

ROOT = Path(__file__).parents[2]
TIMEOUT_S = 600.0
ORDER = {
    "currency": "EUR",
    "lines": [{"sku": "CUP-BLUE", "quantity": 1, "amount": 995}],
    "shipping": 490,
    "total": 1485,
    "ship_to": {
        "name": "Ada Lovelace",
        "street": "Torstrasse 1",
        "city": "Berlin",
        "postal_code": "10119",
        "country": "DE",
    },
    "payment": {"token": "tok_visa_4242"},
}


class Installation:
    """One compose project."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = {**environment, "COMPOSE_PROJECT_NAME": "owtest"}

    def up(self, workers: int) -> None:
        """Start or scale to this many workers, and wait until all containers are healthy."""
        self.compose("up", "--detach", "--no-build", "--scale", f"worker={workers}")
        _wait_until(lambda: self._unhealthy(workers) == [], lambda: f"not healthy: {self._unhealthy(workers)}")

    def submit(self, prefix: str, orders: int) -> None:
        """Submit orders with the command that the manual documents."""
        lines = [json.dumps({"order_id": f"{prefix}-{n}", "customer_id": f"c-{n}", **ORDER}) for n in range(orders)]
        self.compose("run", "--rm", "-T", "cli", "submit", "-", stdin="\n".join(lines) + "\n")

    def cli(self, *arguments: str) -> str:
        return self.compose("run", "--rm", "-T", "cli", *arguments)

    def await_finished(self, orders: int) -> None:
        _wait_until(lambda: self._finished(orders), lambda: f"not all finished: {self.stages()}")

    def stages(self) -> Counter[str]:
        """Return the number of orders in each stage."""
        rows = json.loads(self.cli("orders", "list", "--json", "--limit", "100000"))
        return Counter(row["stage"] for row in rows)

    def _finished(self, orders: int) -> bool:
        stages = self.stages()
        return sum(stages.values()) == orders and not {"placed", "open"} & stages.keys()

    def exit_codes(self) -> dict[str, int]:
        """Return the exit code of each container that has exited."""
        return {name: state["ExitCode"] for name, state in self._states().items() if state["Status"] == "exited"}

    def down(self) -> None:
        self.compose("down", "--volumes", "--timeout", "60")

    def compose(self, *arguments: str, stdin: str = "") -> str:
        result = subprocess.run(
            ["docker-compose", *arguments],
            cwd=ROOT,
            env=self._environment,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        if result.returncode:
            raise SystemExit(
                f"containers: docker-compose {' '.join(arguments[:2])} failed:\n"
                f"{(result.stdout + result.stderr)[-3000:]}"
            )
        return result.stdout

    def _unhealthy(self, workers: int) -> list[str]:
        running = {name: state for name, state in self._states().items() if state["Status"] != "exited"}
        unhealthy = [name for name, state in running.items() if state["Health"]["Status"] != "healthy"]
        missing = workers - sum("_worker_" in name for name in running)
        return unhealthy + ["a worker"] * max(0, missing)

    def _states(self) -> dict[str, dict]:
        ids = self.compose("ps", "--all", "--quiet").split()
        output = subprocess.run(
            ["docker", "inspect", "--format", "{{.Name}} {{json .State}}", *ids],
            env=self._environment,
            capture_output=True,
            text=True,
            check=True,
            timeout=60,
        ).stdout
        return {line.split(" ", 1)[0].strip("/"): json.loads(line.split(" ", 1)[1]) for line in output.splitlines()}


def _wait_until(condition: Callable[[], bool], describe_failure: Callable[[], str]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"containers: {describe_failure()}")
        time.sleep(1.0)
