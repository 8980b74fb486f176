"""Pytest plugin for what a real process sets up once: it caches what is slow, and resets what tests must not share."""

from collections.abc import Iterator
from functools import cache

import jinja2
import pytest
import typer.main

from orderwright.application.support.diagnostics import logger
from orderwright.application.support.diagnostics.log_fields import Throttle
from orderwright.application.support.diagnostics.log_policy import log_messages, owns_process
from orderwright.infrastructure.simulator import ledger


@pytest.fixture(autouse=True)
def _log_as_in_production() -> None:
    """An earlier test may have run a command in this process, which sets up the log."""
    log_messages.clear()
    owns_process.clear()
    logger.Logger.output = logger.log_to_application
    logger._throttle = Throttle()


@pytest.fixture(scope="session", autouse=True)
def _cache_command_tree() -> Iterator[None]:
    """`CliRunner` builds the parsers of all commands for every call, which takes about 100 ms."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("typer.testing._get_command", cache(typer.main.get_command))
        yield


@pytest.fixture(scope="session", autouse=True)
def _cache_compiled_templates() -> Iterator[None]:
    """Each email renderer and each web application has its own Jinja environment, which compiles its templates."""
    compile_template = jinja2.Environment.compile
    compiled = {}

    def compile_once(environment, source, name=None, filename=None, **options):
        if name is None or options:
            return compile_template(environment, source, name, filename, **options)
        key = (type(environment), source, name, filename)
        if key not in compiled:
            compiled[key] = compile_template(environment, source, name, filename)
        return compiled[key]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(jinja2.Environment, "compile", compile_once)
        yield


@pytest.fixture(scope="session", autouse=True)
def _copy_empty_ledger() -> Iterator[None]:
    """Thousands of tests simulate the services in memory, and copying an empty ledger is faster than creating one."""
    create = ledger.Ledger._create_tables
    empty = ledger.Ledger(None)

    def copy(new):
        if new._lock:  # a file, which may have rows
            create(new)
        else:
            empty._db.backup(new._db)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ledger.Ledger, "_create_tables", copy)
        yield
