"""Run mutants and their unmodified control scenarios in parallel, each with its own database."""

import shutil
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Lock

import kombu
import psycopg

from orderwright.domain.process.core.jobs import Step
from tests.faults.mutants.harness import Harness
from tests.faults.mutants.patch import Mutant, copy_packages
from tests.faults.mutants.scenarios import SCENARIOS
from tests.kit.checker.api import check_invariants
from tests.kit.checker.sources import record
from tests.kit.checker.verdict import Verdict
from tests.kit.paths import ROOT
from tests.kit.servers.postgres import PostgresServer, postgres_server_in
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script

MAX_FINDINGS_SHOWN = 6
ON_RABBITMQ = {"queue_deleted"}
SQL_FUNCTIONS = "migrations/functions"


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of one scenario.

    `mutant` is None for a control run. If the scenario itself failed, `failure` is set and there is no verdict.
    """

    scenario: str
    mutant: Mutant | None
    verdict: Verdict | None
    seconds: float
    failure: str = ""

    @property
    def caught_by(self) -> list[str]:
        return self.verdict.broken() if self.verdict else []

    @property
    def passed(self) -> bool:
        """Whether an expected invariant detected the bug or, for a control run, the verdict is valid."""
        if self.verdict is None:
            return False
        if self.mutant is None:
            return self.verdict.valid is True
        return self.verdict.valid is False and bool(self.mutant.caught_by & set(self.caught_by))

    def unexpected(self) -> list[str]:
        """Return the first findings of a failed control run."""
        if self.mutant is not None or self.verdict is None or self.passed:
            return []
        findings = [
            (result.name, *finding)
            for result in self.verdict.results
            for finding in result.findings
            if result.state != "kept"
        ]
        return [f"{name} {subject}: {problem}"[:300] for name, subject, problem in findings[:MAX_FINDINGS_SHOWN]]


class Runner:
    """Runs scenarios and checks their evidence. `keep` is a directory in which their output is preserved."""

    def __init__(
        self, server: PostgresServer, directory: Path, rabbitmq: Future[str] | None, *, keep: Path | None = None
    ) -> None:
        self._rabbitmq = rabbitmq
        self._rabbitmq_lock = Lock()
        self._server = server
        self._directory = directory
        self._keep = keep

    def run_all(
        self, jobs: Sequence[tuple[str, Mutant | None]], report: Callable[[Outcome], object], *, concurrency: int
    ) -> list[Outcome]:
        """Run all jobs, calling `report` as each one finishes."""
        outcomes = []
        with ThreadPoolExecutor(concurrency) as pool:
            for future in as_completed([pool.submit(self.run_one, scenario, mutant) for scenario, mutant in jobs]):
                outcomes.append(future.result())
                report(outcomes[-1])
        return outcomes

    def run_one(self, scenario: str, mutant: Mutant | None) -> Outcome:
        """Run one scenario, with the mutant applied if given, and check the result."""
        started = time.monotonic()
        directory = self._directory / f"{mutant.name if mutant else 'clean'}-{scenario}"
        directory.mkdir()
        verdict, failure = None, ""
        try:
            with self._database(mutant) as dsn:
                verdict = self._run_and_check(directory, dsn, scenario, mutant)
        except Exception as error:  # noqa: BLE001 - reported in the table so that other scenarios continue
            failure = f"{type(error).__name__}: {error}"
        self._keep_or_drop(directory, verdict)
        seconds = time.monotonic() - started
        return Outcome(scenario=scenario, mutant=mutant, verdict=verdict, seconds=seconds, failure=failure)

    def _run_and_check(self, directory: Path, dsn: str, scenario: str, mutant: Mutant | None) -> Verdict:
        code = copy_packages(directory / "code", _patched_files(mutant, in_database=False)) if mutant else ROOT
        with self._broker(scenario) as broker_url:
            harness = Harness(directory, code, dsn, broker_url)
            try:
                expect = SCENARIOS[scenario](harness)
                evidence = harness.evidence()
                (directory / "evidence.jsonl").write_text("\n".join(record(evidence)) + "\n", encoding="utf-8")
                return check_invariants(evidence, expect=expect)
            finally:
                harness.close()

    @contextmanager
    def _broker(self, scenario: str) -> Iterator[str]:
        """Yield the URL of PGMQ or of an empty RabbitMQ. Scenarios that use RabbitMQ run one at a time."""
        if scenario not in ON_RABBITMQ:
            yield "pgmq://"
            return
        with self._rabbitmq_lock:
            if self._rabbitmq is None:
                raise RuntimeError("RabbitMQ is not installed (Debian: apt install rabbitmq-server)")
            url = self._rabbitmq.result()
            drop_queues(url)
            yield url

    @contextmanager
    def _database(self, mutant: Mutant | None) -> Iterator[str]:
        """Yield a migrated database with the mutant's SQL functions installed."""
        with self._server.migrated_database() as dsn:
            if mutant is not None:
                with psycopg.connect(dsn) as connection:
                    for text in _patched_files(mutant, in_database=True).values():
                        connection.execute(text.encode())
            yield dsn

    def _keep_or_drop(self, directory: Path, verdict: Verdict | None) -> None:
        if verdict is not None:
            (directory / "verdict.txt").write_text(verdict.as_text() + "\n", encoding="utf-8")
        shutil.rmtree(directory / "code", ignore_errors=True)
        if self._keep is not None:
            target = self._keep / directory.name
            shutil.copytree(
                directory, target.with_name(f"{target.name}-again") if target.exists() else target, dirs_exist_ok=True
            )
        shutil.rmtree(directory, ignore_errors=True)


def _patched_files(mutant: Mutant, *, in_database: bool) -> dict[Path, str]:
    return {path: text for path, text in mutant.texts().items() if path.is_relative_to(SQL_FUNCTIONS) is in_database}


@contextmanager
def open_runner(keep: Path | None = None, *, rabbitmq: bool = True) -> Iterator[Runner]:
    """Yield a runner with its own PostgreSQL server.

    If RabbitMQ is requested and installed, it starts in the background.
    """
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mutants-")))
        node = _node(directory) if rabbitmq else None
        starting = None
        if node is not None:
            starter = stack.enter_context(ThreadPoolExecutor(1))
            stack.callback(node.stop)
            starting = starter.submit(node.start)
        (directory / "postgres").mkdir()
        server = stack.enter_context(postgres_server_in(directory / "postgres"))
        with server.migrated_database():
            pass  # create the template database before concurrent use
        yield Runner(server, directory, starting, keep=keep)


def _node(directory: Path) -> RabbitNode | None:
    script = find_server_script()
    if script is None:
        return None
    (directory / "rabbitmq").mkdir()
    return RabbitNode(directory / "rabbitmq", script)


def drop_queues(url: str) -> None:
    """Delete the product's queues left by the previous scenario."""
    with kombu.Connection(url) as connection:
        for queue in (*(f"ow_{step}" for step in Step), "ow_orders", "ow_dead"):
            connection.default_channel.queue_delete(queue)
