"""Count the work per order, which does not depend on the machine's load. Exits with status 1 above a bound.

Intake and a worker run in one thread, on PostgreSQL and the HTTP simulator, with circuit breakers, encryption and label
files. The monotonic clock advances once per case, so periodic work runs once and every service counts as fast. The
counts exclude the HTTP API, the broker, the call pools, the relay and the projector.

- Python calls: calls of Orderwright's own functions. Libraries, comprehensions and generators are excluded, because
  their counts depend on the version of Python.
- Statements: the statements that psycopg's cursors execute.
- Commits: all writing transactions, including claims.

`benchmarks.stepped_commands` counts the statements of shipments and stock commands, on a database of its own.
"""

import argparse
import json
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.flow import TIMEOUT_S, _simulator
from orderwright.infrastructure.embedded import EmbeddedPostgres

# Keep the bounds of Python calls at most 4% above their counts, and lower a bound when its count falls. The totals of a
# case can vary by a commit and two statements, so their bounds allow for three times that.
BOUNDS = {
    "lone order: Python calls": 3790,
    "lone order: statements": 15.4,
    "lone order: commits": 8.6,
    "full batch: Python calls per order": 2630,
    "full batch: statements per order": 0.16,
    "full batch: commits per order": 0.075,
    "tracking file: statements per row": 0.2,
    "API: statements per shipment": 10.1,
    "API: statements per receipt": 15.1,  # the SKUs are new, so one statement looks for other spellings
    "API: statements per count": 17.1,
}
# Modules keep references to `time.monotonic`, so the replacement must precede their import.
LAUNCHER = """
import time
clock_s = 1000.0
time.monotonic = lambda: clock_s

def advance_clock(seconds):
    global clock_s
    clock_s += seconds

from benchmarks.{module} import main
main(advance_clock)
"""


def measure(python: Path = Path(sys.executable)) -> dict[str, float]:
    """Return the counts of the Orderwright that is installed for this interpreter."""
    return _run(python, "stepped_worker") | _run(python, "stepped_commands")


def _run(python: Path, module: str) -> dict[str, float]:
    with (
        tempfile.TemporaryDirectory(prefix="ow-bench-") as directory,
        EmbeddedPostgres(Path(directory)) as server,
        _simulator(0) as gateway_url,
    ):
        command = [str(python), "-c", LAUNCHER.format(module=module), server.dsn, gateway_url]
        output = subprocess.check_output(command, cwd=Path(__file__).parents[1], timeout=TIMEOUT_S)
    return dict(json.loads(output))


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.counts", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    options = parser.parse_args()
    counts = measure()
    other = _run(options.compare.absolute().with_name("python"), "stepped_worker") if options.compare else {}
    print(f"{'':36}{'count':>10}{'at most':>10}" + (f"{'other':>10}{'ratio':>8}" if other else ""))
    for name, bound in BOUNDS.items():
        comparison = f"{other[name]:>10g}{counts[name] / other[name]:>8.2f}" if name in other else ""
        print(f"{name:36}{counts[name]:>10g}{bound:>10g}{comparison}  {'ok' if counts[name] <= bound else 'TOO HIGH'}")
    sys.exit(any(counts[name] > bound for name, bound in BOUNDS.items()))


if __name__ == "__main__":
    main()
