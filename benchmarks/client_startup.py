"""Compare the CPU time from interpreter start to the first `Client.submit` with that of another commit.

Each commit has its own database and API server, whose CPU time does not count. The commits take turns, in new
processes with the same dependencies. An uncounted first round fills the bytecode cache.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks.submission import code_of, order_lines
from orderwright.infrastructure.embedded import EmbeddedPostgres

ROOT = Path(__file__).parents[1]
PROGRAM = """
import json, sys, time
from orderwright import Client

order, url, token = sys.argv[1:]
with Client.connect(url, token=token or None) as client:
    outcome = client.submit(json.loads(order))
    print(time.process_time())
assert type(outcome).__name__ == "Accepted", outcome
"""


@contextmanager
def installation(checkout: Path) -> Iterator[Callable[[str, str], float]]:
    """Start a checkout's database and API. Yield a function that measures one order over one transport."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        dsn = stack.enter_context(EmbeddedPostgres(folder / "db")).dsn
        environment = {"PATH": os.environ["PATH"], "DATABASE_URL": dsn, **code_of(checkout)}
        run = partial(subprocess.check_output, env=environment, cwd=folder, text=True)
        cli = [sys.executable, "-m", "orderwright"]
        run([*cli, "migrate", "up"], stderr=subprocess.PIPE)
        token = run([*cli, "tokens", "create", "benchmark", "--scope", "submit"], stderr=subprocess.PIPE).strip()
        command = [*cli, "web", "--serve", "api", "--port", "0", "--port-file", "port"]
        quiet = environment | {"ORDERWRIGHT_LOG_LEVEL": "error"}
        api = stack.enter_context(subprocess.Popen(command, env=quiet, cwd=folder, stdout=subprocess.DEVNULL))
        stack.callback(api.terminate)
        while not (folder / "port").exists():
            assert api.poll() is None, "the API did not start"
            time.sleep(0.1)
        targets = {"HTTP": (f"http://127.0.0.1:{int((folder / 'port').read_text())}", token), "database": (dsn, "")}
        yield lambda transport, order: float(run([sys.executable, "-c", PROGRAM, order, *targets[transport]]))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.client_startup", description=__doc__)
    parser.add_argument("commit", help="the commit to compare with")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    orders = order_lines(2 * (options.rounds + 1))
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as checkout:
        archive = subprocess.check_output(["git", "archive", options.commit], cwd=ROOT)
        subprocess.run(["tar", "--extract", "--directory", checkout], input=archive, check=True)
        with installation(ROOT) as current, installation(Path(checkout)) as baseline:
            print(f"{'median CPU seconds':20}{'current':>10}{'baseline':>10}{'ratio':>8}")
            for transport in ("HTTP", "database"):
                rounds = []
                for _ in range(options.rounds + 1):
                    order = next(orders)
                    current_s = current(transport, order)
                    baseline_s = baseline(transport, order)
                    rounds.append((current_s, baseline_s, current_s / baseline_s))
                current_s, baseline_s, ratio = map(median, zip(*rounds[1:], strict=True))
                each = " ".join(f"{figures[-1]:.2f}" for figures in rounds[1:])
                print(f"{transport:20}{current_s:>10.2f}{baseline_s:>10.2f}{ratio:>8.2f}  ({each})")


if __name__ == "__main__":
    main()
