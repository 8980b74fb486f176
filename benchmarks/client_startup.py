"""Compare the startup cost of the client and of three commands with that of another commit.

The CPU time runs from interpreter start until `worker` has registered, until the first `Client.submit` returns, or
until `orders show` or `--help` exits. The worker's peak memory covers the same period. In the last row, the baseline is
`celery --help` instead of the other commit.

Each commit has its own database and API server, whose CPU time does not count. The commits take turns, in new
processes with the same dependencies. An uncounted first round fills the bytecode cache.
"""

import argparse
import json
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks.resource_usage import cpu_seconds, peak_mb
from benchmarks.submission import code_of, order_lines
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.servers.simulator import Simulator
from tests.system.upgrade.releases import unpack

ROOT = Path(__file__).parents[1]
CLI = [sys.executable, "-m", "orderwright"]
CELERY = [sys.executable, "-m", "celery"]
PROGRAM = """
import json, sys, time
from orderwright import Client

order, url, token = sys.argv[1:]
with Client.connect(url, token=token or None) as client:
    outcome = client.submit(json.loads(order))
    print(time.process_time())
assert type(outcome).__name__ == "Accepted", outcome
"""


Figures = dict[str, float]


@dataclass(frozen=True)
class Installation:
    """One commit's running installation. `targets` has the client's URL and token for each transport."""

    folder: Path
    environment: dict[str, str]
    targets: dict[str, tuple[str, str]]

    def start_worker(self) -> Figures:
        command = [*CLI, "worker"]
        with subprocess.Popen(command, env=self.environment, cwd=self.folder, stderr=subprocess.PIPE) as worker:
            try:
                assert any(b'"registered"' in line for line in worker.stderr or ()), "the worker did not start"
                return {"worker, CPU s": cpu_seconds(worker.pid), "worker, peak MB": peak_mb(worker.pid)}
            finally:
                worker.terminate()
                worker.communicate()

    def submit(self, transport: str, order: str) -> Figures:
        output = self._run([sys.executable, "-c", PROGRAM, order, *self.targets[transport]])
        return {f"{transport} client, CPU s": float(output)}

    def show(self, order_id: str) -> Figures:
        return {"orders show, CPU s": self.cpu_seconds_of([*CLI, "orders", "show", order_id])}

    def print_help(self) -> Figures:
        return {"--help, CPU s": self.cpu_seconds_of([*CLI, "--help"])}

    def cpu_seconds_of(self, command: list[str]) -> float:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        self._run(command)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def _run(self, command: list[str]) -> bytes:
        return subprocess.check_output(command, env=self.environment, cwd=self.folder)


@contextmanager
def installation(checkout: Path) -> Iterator[Installation]:
    """Start a checkout's database and API, and a simulator."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        dsn = stack.enter_context(EmbeddedPostgres(folder / "db")).dsn
        environment = {"PATH": os.environ["PATH"], **MASTER_KEY_ENV, "DATABASE_URL": dsn, **code_of(checkout)}
        run = partial(subprocess.check_output, env=environment, cwd=folder, text=True)
        run([*CLI, "migrate", "up"], stderr=subprocess.PIPE)
        token = run([*CLI, "tokens", "create", "benchmark", "--scope", "submit"], stderr=subprocess.PIPE).strip()
        command = [*CLI, "web", "--serve", "api", "--port", "0", "--port-file", "port"]
        quiet = environment | {"ORDERWRIGHT_LOG_LEVEL": "error"}
        api = stack.enter_context(subprocess.Popen(command, env=quiet, cwd=folder, stdout=subprocess.DEVNULL))
        stack.callback(api.terminate)
        while not (folder / "port").exists():
            assert api.poll() is None, "the API did not start"
            time.sleep(0.1)
        targets = {"HTTP": (f"http://127.0.0.1:{int((folder / 'port').read_text())}", token), "database": (dsn, "")}
        (folder / "simulator").mkdir()
        simulator = Simulator(folder / "simulator")
        stack.callback(simulator.stop)
        yield Installation(folder, environment | {"ORDERWRIGHT_GATEWAY_URL": simulator.url}, targets)


def compare(current: Installation, baseline: Installation, rounds: list[Callable[[Installation], Figures]]) -> None:
    """Run each round on both installations, and print the medians of all rounds but the first."""
    results = [(measure(current), measure(baseline)) for measure in rounds][1:]
    for name in results[0][0]:
        print_row(name, [(new[name], old[name]) for new, old in results])


def compare_help_with_celery(current: Installation, rounds: int) -> None:
    measure = current.cpu_seconds_of
    pairs = [(measure([*CLI, "--help"]), measure([*CELERY, "--help"])) for _ in range(rounds)]
    print_row("--help vs Celery, CPU s", pairs[1:])


def print_row(name: str, pairs: list[tuple[float, float]]) -> None:
    """Print the medians of the current values, the baseline's values and their ratios, and then each ratio."""
    rows = [(new, old, new / old) for new, old in pairs]
    current_value, baseline_value, ratio = map(median, zip(*rows, strict=True))
    each = " ".join(f"{row[-1]:.2f}" for row in rows)
    print(f"{name:24}{current_value:>10.2f}{baseline_value:>10.2f}{ratio:>8.2f}  ({each})")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.client_startup", description=__doc__)
    parser.add_argument("commit", help="the commit to compare with")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    rounds = options.rounds + 1
    orders = list(order_lines(2 * rounds))
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as checkout:
        unpack(options.commit, Path(checkout))
        with installation(ROOT) as current, installation(Path(checkout)) as baseline:
            print(f"{'median':24}{'current':>10}{'baseline':>10}{'ratio':>8}")
            run = partial(compare, current, baseline)
            run([Installation.start_worker] * rounds)  # first, while there are no orders to process
            run([partial(Installation.submit, transport="HTTP", order=order) for order in orders[:rounds]])
            run([partial(Installation.submit, transport="database", order=order) for order in orders[rounds:]])
            run([partial(Installation.show, order_id=json.loads(orders[0])["order_id"])] * rounds)
            run([Installation.print_help] * rounds)
            compare_help_with_celery(current, rounds)


if __name__ == "__main__":
    main()
