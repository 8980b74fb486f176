"""Pytest plugin: `--retry-list=FILE` lists failed tests for a rerun, if an overloaded machine explains all failures."""

import re
from collections.abc import Generator
from pathlib import Path

import pytest

from tests.kit.retryable_failures import is_environmental

MAX_RETRIED_TESTS = 3
PROCESS_FIXTURES = {
    "etcd_cluster",
    "installed",
    "make_postgres",
    "make_rabbitmq",
    "pair",
    "program",
    "rabbitmq",
    "shared_simulator",
    "simulator",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--retry-list", type=Path, metavar="FILE", help="write the tests that may be rerun to FILE")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and call.excinfo:
        report.environmental = is_environmental(call.excinfo.value, real_processes=_starts_processes(item))
    return report


def _starts_processes(item: pytest.Item) -> bool:
    if item.get_closest_marker("process") or hasattr(getattr(item, "module", None), "subprocess"):
        return True
    return not PROCESS_FIXTURES.isdisjoint(getattr(item, "fixturenames", ()))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, exitstatus: int, config: pytest.Config) -> None:
    file = config.getoption("retry_list")
    if file is None or hasattr(config, "workerinput"):
        return
    failures = [*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")]
    tests = sorted({re.sub(r"@[\w-]+$", "", report.nodeid) for report in failures})  # without the xdist group
    retry = (
        exitstatus == pytest.ExitCode.TESTS_FAILED
        and len(tests) <= MAX_RETRIED_TESTS
        and all(getattr(report, "environmental", False) for report in failures)
    )
    file.write_text("".join(f"{test}\n" for test in tests) if retry else "", encoding="utf-8")
