"""Measure how many random bugs in the code for money, stock, edits and bundles the quick tests catch.

mutmut generates the mutants. Its own runner would collect the tests again for each one, and run all that call the
mutated function. This pytest plugin collects once, records which tests execute each line, and runs only those in a
forked process. It omits nightly tests and those that need PostgreSQL, so the score is a lower bound.
"""

import argparse
import importlib
import os
import random
import signal
import time
from collections import Counter, defaultdict
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from difflib import unified_diff
from functools import reduce
from multiprocessing import get_context
from pathlib import Path
from types import CodeType

import coverage
import libcst
import pytest
from _pytest.runner import runtestprotocol
from mutmut.mutation.file_mutation import Mutation, create_mutations

SOURCES = """
    domain/bundles.py domain/stock/*.py domain/payment/*.py
    domain/order/cancellation.py domain/order/commands.py domain/order/editing.py
    domain/process/accounts/capture_amounts.py domain/process/edits/rules.py domain/process/accounts/balance.py
    domain/process/stock/promise_dates.py domain/process/shipping/surplus.py domain/process/core/warehouse_selection.py
    domain/process/returns/settlement.py domain/process/stock/allocation.py domain/process/edits/steps.py
    domain/process/stock/backorders.py domain/process/stock/parcel_contents.py domain/process/stock/sourcing.py
    domain/process/payments/steps.py domain/process/payments/refunds.py domain/process/stock/stock_losses.py
    application/back_office/stock/count_stock.py application/back_office/orders/edit_order.py
    application/back_office/stock/incoming_stock.py application/pipeline/commands/stock_changes.py
"""
TESTS = """
    features unit/domain unit/application/pipeline/commands unit/application/pipeline/engine
    unit/application/back_office/orders unit/application/pipeline/projections unit/application/back_office/reconcile
    unit/application/back_office/reports unit/application/back_office/shipping unit/application/back_office/stock
    integration/application/pipeline/commands integration/application/pipeline/engine
    integration/application/back_office/orders integration/application/back_office/reports
    integration/application/back_office/shipping integration/application/back_office/stock
    integration/domain/process/test_whole_order.py faults/recovery/test_custom_steps.py
    faults/recovery/test_providers.py
"""
TEXT_METHODS = {"_summary", "__str__"}


@dataclass(frozen=True)
class Mutant:
    path: Path
    module: libcst.Module
    mutation: Mutation

    def lines(self):
        span = self.mutation.source_span
        if isinstance(self.mutation.original_node, libcst.Match):
            span = self.mutation.removed_span
        return range(span.start_line, span.end_line + 1)

    def source(self):
        return self.module.deep_replace(self.mutation.original_node, self.mutation.mutated_node).code

    def apply(self):
        """Replace the code of the imported function, so that every reference to it sees the mutant."""
        module = importlib.import_module(".".join(["orderwright", *self.path.with_suffix("").parts]))
        original = dict(functions(compile(self.module.code, module.__file__, "exec")))
        name = self.mutation.contained_by_top_level_function.name.value
        for qualified_name, code in functions(compile(self.source(), module.__file__, "exec")):
            if code.co_name == name and code != original[qualified_name]:
                function = reduce(getattr, qualified_name.split("."), module)
                getattr(function, "__func__", function).__code__ = code

    def diff(self):
        lines = list(unified_diff(self.module.code.splitlines(), self.source().splitlines(), n=0, lineterm=""))
        return "\n".join(line for line in lines[2:] if not line.startswith("@@"))


def functions(code):
    """Yield the functions, classes and methods of a compiled module by name."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType) and "<" not in constant.co_qualname:
            yield constant.co_qualname, constant
            yield from functions(constant)


def mutants_of(path):
    """Return the mutants in function bodies. Reworded text is no bug, so strings and timeline texts stay as they are."""
    module, mutations, *_ = create_mutations(str(path), path.read_text())
    return [Mutant(path, module, mutation) for mutation in mutations if is_logic(mutation)]


def is_logic(mutation):
    function = mutation.contained_by_top_level_function
    if not isinstance(function, libcst.FunctionDef) or function.name.value in TEXT_METHODS:
        return False
    parameters = (*function.params.params, *function.params.kwonly_params)
    is_default = any(mutation.original_node is parameter.default for parameter in parameters)
    return not is_default and not isinstance(mutation.original_node, libcst.BaseString)


def first_failure(items):
    """Run the tests until one fails, and return its ID."""
    for item, following in zip(items, [*items[1:], None], strict=True):
        if any(report.failed for report in runtestprotocol(item, log=False, nextitem=following)):
            return item.nodeid
    return None


def trace_tests():
    """Run all tests unmutated. Return their durations, and by file and line the tests that execute it."""
    paths = {mutant.path for mutant in Scorer.mutants}
    tracer = coverage.Coverage(data_file=None, include=[str(p) for p in paths], concurrency=["thread", "greenlet"])
    items, durations = list(Scorer.items.values()), {}
    with tracer.collect():
        for item, following in zip(items, [*items[1:], None], strict=True):
            tracer.switch_context(item.nodeid)
            started = time.process_time()
            if any(report.failed for report in runtestprotocol(item, log=False, nextitem=following)):
                raise RuntimeError(f"{item.nodeid} fails without a mutant")
            durations[item.nodeid] = time.process_time() - started
    return durations, {path: tracer.get_data().contexts_by_lineno(str(path.resolve())) for path in paths}


class Scorer:
    """Forked processes read the mutants and the collected tests from the class."""

    mutants: list[Mutant]
    items: dict[str, pytest.Item]

    def __init__(self, arguments):
        self.arguments = arguments

    def pytest_runtestloop(self, session):
        Scorer.items = {item.nodeid: item for item in session.items if "postgres_server" not in item.fixturenames}
        with ProcessPoolExecutor(1, get_context("fork")) as pool:
            self.durations, self.tests_by_line = pool.submit(trace_tests).result()
        running, caught = {}, 0
        for number, mutant in enumerate(self.mutants):
            if len(running) == self.arguments.jobs:
                caught += self.report(running)
            running[self.start(mutant)] = (number, mutant)
        while running:
            caught += self.report(running)
        print(f"{caught} of {len(self.mutants)} mutants caught; check which survivors are equivalent")  # noqa: T201
        return True

    def tests_for(self, mutant):
        """Return the quickest tests that execute the mutated lines, one case of each test before a second one."""
        tests = {test for line in mutant.lines() for test in self.tests_by_line[mutant.path].get(line, ())}
        cases, rounds = Counter(), defaultdict(list)
        for test in sorted(tests & self.items.keys(), key=lambda test: (self.durations[test], test)):
            function = test.partition("[")[0]
            cases[function] += 1
            rounds[cases[function]].append(self.items[test])
        return [item for items in rounds.values() for item in items]

    def start(self, mutant):
        """Fork a process whose exit code is 1 if a test catches the mutant, and 0 if none does."""
        items = self.tests_for(mutant)
        if pid := os.fork():
            return pid
        exit_code = 2
        try:
            mutant.apply()
            signal.setitimer(signal.ITIMER_PROF, self.arguments.seconds)
            exit_code = int(bool(items and first_failure(items)))
        finally:
            os._exit(exit_code)

    def report(self, running):
        """Wait for one mutant, print it if it survived, and return whether it was caught."""
        pid, status = os.wait()
        number, mutant = running.pop(pid)
        exit_code = os.waitstatus_to_exitcode(status)
        if exit_code != 1:
            outcome = {0: "survived", -signal.SIGPROF: "not caught in time"}.get(exit_code, "could not run")
            print(f"{number} {mutant.path}:{mutant.lines()[0]} {outcome}\n{mutant.diff()}", flush=True)  # noqa: T201
        return exit_code == 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="selects the sample")
    parser.add_argument("--size", type=int, default=300, help="the number of mutants")
    parser.add_argument("--seconds", type=float, default=20, help="the CPU time for the tests of one mutant")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    arguments = parser.parse_args()
    paths = sorted(path for pattern in SOURCES.split() for path in Path().glob(pattern))
    mutants = [mutant for path in paths for mutant in mutants_of(path)]
    Scorer.mutants = random.Random(arguments.seed).sample(mutants, arguments.size)
    print(f"{arguments.size} of {len(mutants)} mutants in {len(paths)} files, seed {arguments.seed}")  # noqa: T201
    tests = [f"tests/{name}" for name in TESTS.split()]
    return pytest.main(["-q", "--capture=sys", "--tb=no", "-m", "not night", *tests], plugins=[Scorer(arguments)])


if __name__ == "__main__":
    raise SystemExit(main())
