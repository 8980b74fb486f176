"""Run the cluster failure drill. Exit with 1 unless every invariant holds.

See `python -m tests.faults.drill --help` for the options. Requires RabbitMQ and etcd (Debian: rabbitmq-server, etcd-server)
and uses the embedded PostgreSQL. A failed drill saves its evidence in `drill-evidence/`.
"""

import argparse
import shutil
import signal
import sys
import tempfile
import traceback
from collections.abc import Sequence
from pathlib import Path
from random import Random
from time import monotonic
from types import FrameType

import pytest

from tests.faults.chaos.verification import judge_shop
from tests.faults.drill.drill import Drill, all_faults
from tests.faults.drill.environment import ClusterEnvironment, start_environment
from tests.faults.drill.report import HEADER, activity, line, markdown, print_line
from tests.faults.drill.schedule import Fault
from tests.kit.checker.sources import record
from tests.kit.deployment.deployment import format_violations
from tests.kit.deployment.processes import Supervisor
from tests.kit.paths import ROOT

EVIDENCE = ROOT / "drill-evidence"
ERRORS = ("broker", "Connection", "coordination", "etcd", "lease", "database")
INTERVENTIONS = """
    SELECT (SELECT count(*) FROM events WHERE type = 'HoldPlaced'), (SELECT count(*) FROM dead_letters)
"""


def main(arguments: list[str] | None = None) -> int:
    options = _parser().parse_args(arguments)
    signal.signal(signal.SIGTERM, _exit_on_signal)
    directory = Path(tempfile.mkdtemp(prefix="orderwright-drill-"))
    directory.chmod(0o755)
    started = monotonic()
    try:
        passed = run(directory, options)
    except (Exception, pytest.fail.Exception):  # noqa: BLE001 - any error fails the drill
        (directory / "shop").mkdir(exist_ok=True)
        (directory / "shop" / "error.txt").write_text(traceback.format_exc(), encoding="utf-8")
        print_line(traceback.format_exc())
        passed = False
    print_line(
        f"{'passed' if passed else 'FAILED'}: {options.orders} orders, "
        f"seed {options.seed}, {monotonic() - started:.0f} s"
    )
    if not passed:
        save_evidence(directory)
    shutil.rmtree(directory, ignore_errors=True)
    return 0 if passed else 1


def run(directory: Path, options: argparse.Namespace) -> bool:
    """Run the drill and return whether it passed."""
    rng = Random(options.seed)
    with start_environment(directory, rng, coordination=options.coordination, broker=options.broker) as environment:
        shop = environment.shop
        supervisor = Supervisor(lambda: [*shop.roles, shop.simulator])
        try:
            shop.watch()
            faults = select(all_faults(environment), options.only, options.target)
            print_line(
                f"{options.orders} orders, {len(faults)} faults, at most {options.rate:g} orders per second\n\n{HEADER}"
            )
            drill = Drill(
                environment,
                orders=options.orders,
                rate=options.rate,
                hold_s=options.hold,
                on_result=lambda result: print_line(line(result)),
            )
            results = drill.run(faults)
        finally:
            supervisor.close()
        print_line("\nduring each fault:\n" + "\n".join(map(activity, results)))
        print_line(
            f"\n{supervisor.restarts} roles exited unexpectedly and were restarted"
            f"{describe_exits(environment, supervisor)}"
        )
        if options.markdown:
            options.markdown.write_text(markdown(results), encoding="utf-8")
        settings_ok, report = drill.changes.verify()
        print_line(report)
        return all([check_invariants(environment, options.orders), check_guards(environment), settings_ok])


def describe_exits(environment: ClusterEnvironment, supervisor: Supervisor) -> str:
    """List the roles that exited unexpectedly, with their last logged errors."""
    report = ""
    for name, code in supervisor.codes:
        lines = (environment.shop.folder / f"{name}.log").read_text(encoding="utf-8").splitlines()
        errors = [entry for entry in lines if '"error"' in entry or "Error" in entry or "stuck" in entry]
        report += f"\n  {name} with code {code}; errors in its log:\n    " + "\n    ".join(
            entry[:400] for entry in errors[-5:]
        )
    return report


def check_invariants(environment: ClusterEnvironment, orders: int) -> bool:
    """Print the checker's verdict. Return whether it is valid and all orders closed without an operator."""
    shop = environment.shop
    evidence, verdict = judge_shop(shop, ERRORS)
    (shop.folder / "verdict.txt").write_text(verdict.as_text(), encoding="utf-8")
    print_line("\n" + "\n".join(f"{name:14}{count:>9,}" for name, count in verdict.counts.items()))
    print_line(f"valid? {verdict.valid}")
    if not verdict.valid:
        print_line(format_violations(verdict))
        (shop.folder / "evidence.jsonl").write_text("\n".join(record(evidence)) + "\n", encoding="utf-8")
    [(holds, dead_letters)] = shop.observer.query(INTERVENTIONS) or []
    print_line(f"{holds} holds, {dead_letters} dead letters")
    return verdict.valid is True and verdict.counts["closed"] == orders and holds == dead_letters == 0


def check_guards(environment: ClusterEnvironment) -> bool:
    """Return whether no process took a fault for a second database or another provider."""
    alarms = [
        f"{log.stem}: {entry}"
        for log in sorted(environment.shop.folder.glob("*.log"))
        for entry in log.read_text(encoding="utf-8").splitlines()
        if "another database" in entry or "the provider has changed" in entry
        if not (entry.startswith("Warning:") and "lost broker node" in entry)  # `--take-over` during an outage
    ]
    print_line("\n".join([f"{len(alarms)} reports of a second database or another provider", *alarms]))
    return not alarms


def select(faults: Sequence[Fault], kinds: Sequence[str], targets: Sequence[str]) -> list[Fault]:
    """Filter faults by kind, and by substrings of the target's engine or name."""

    def matches(fault: Fault) -> bool:
        names = " ".join(f"{target.engine} {target.name}".lower() for target in fault.candidates)
        return fault.kind in kinds and (not targets or any(word.lower() in names for word in targets))

    return [fault for fault in faults if matches(fault)]


def save_evidence(directory: Path) -> None:
    """Copy the logs, history and verdict to the evidence directory."""
    shutil.rmtree(EVIDENCE, ignore_errors=True)
    shutil.copytree(directory / "shop", EVIDENCE)
    for log in (*directory.glob("postgres/*.txt"), *directory.glob("rabbitmq/*/log/*.log")):
        shutil.copy(log, EVIDENCE)
    print_line(f"evidence: {EVIDENCE}")


def _exit_on_signal(number: int, frame: FrameType | None) -> None:
    """Raise `SystemExit`, so that cleanup handlers stop the child processes."""
    sys.exit(128 + number)


def _parser() -> argparse.ArgumentParser:
    kinds = ("kill", "freeze", "cut", "switchover", "outage")
    parser = argparse.ArgumentParser(prog="drill", description="Run the cluster failure drill.")
    parser.add_argument("--orders", type=int, default=5000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rate", type=float, default=20.0, help="maximum orders per second")
    parser.add_argument("--hold", type=float, default=8.0, help="minimum seconds that a fault lasts")
    parser.add_argument("--only", nargs="+", choices=kinds, default=list(kinds), help="fault kinds to inject")
    parser.add_argument("--target", nargs="+", default=[], help="only targets or engines containing one of these words")
    parser.add_argument("--coordination", choices=["etcd", "postgres"], default="etcd")
    parser.add_argument("--broker", choices=["rabbitmq", "pgmq"], default="rabbitmq")
    parser.add_argument("--markdown", type=Path, help="also write the results to this file")
    return parser


if __name__ == "__main__":
    sys.exit(main())
