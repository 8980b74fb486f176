"""Run a commit's models or tests, and save every in-memory event log that they write, in the stored encoding.

    python record.py OUTPUT SEEDS COMMAND [ARGUMENT...]

The command is `pytest`, `scenarios` for the domain's random scenarios, or a module to run once with each `--seed`.

This script runs with that commit's `orderwright` and `tests` packages, so it imports no other module of this folder.
Each line of the output has one log, the command or test that wrote it, and the policy of its last append.
"""

import gc
import gzip
import runpy
import sys
from contextlib import suppress
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest

from orderwright.domain.process import Policy, manager
from orderwright.domain.streams import order_id_of
from orderwright.infrastructure.serialization import codec
from tests.kit.domain.random_scenarios import WEIGHTS, run_scenario
from tests.kit.memory.event_log import EventLog
from tests.kit.memory.undo_log import UndoLog


def main(path, seeds, command, *arguments):
    gc.set_threshold(20_000, 20, 20)  # as in a worker
    with gzip.open(path, "wb", compresslevel=1) as output:
        recorder = Recorder(output)
        recorder.install()
        if command == "pytest":
            code = pytest.main([_find_file(argument) for argument in arguments], plugins=[recorder])
            # What a commit stores is worth comparing even if one of its own checks fails.
            return 0 if code == pytest.ExitCode.TESTS_FAILED else code
        for seed in range(1, int(seeds) + 1):
            if command == "scenarios":
                _record_scenario(recorder, seed)
            else:
                _record_module(recorder, [command, *arguments, "--seed", str(seed)])
    return 0


def _find_file(argument):
    """Expand `**`, which stands for the folders that differ between commits."""
    if "**" not in argument:
        return argument
    [path] = Path().glob(argument)
    return str(path)


class Recorder:
    """Collects the event logs. As a pytest plugin, it saves them after each test and skips tests on PostgreSQL."""

    def __init__(self, output):
        self._output = output
        self._policy = Policy()
        self._policies_by_log = {}

    def install(self):
        desired_jobs = manager.desired_jobs
        append = EventLog.append

        def note_policy(view, policy):
            self._policy = policy
            return desired_jobs(view, policy)

        def note_log(log, *arguments):
            self._policies_by_log[log] = self._policy
            return append(log, *arguments)

        manager.desired_jobs = note_policy
        EventLog.append = note_log

    def save(self, origin):
        for log, policy in self._policies_by_log.items():
            rows = log.read_all(0, None, log.last_position(), None)
            events = [_stored_event(row) for row in rows if order_id_of(row.stream)]
            if events:
                line = {"origin": origin, "policy": _policy_values(policy), "events": events}
                self._output.write(msgspec.json.encode(line) + b"\n")
        self._policies_by_log.clear()
        self._policy = Policy()

    def pytest_runtest_logfinish(self, nodeid):
        self.save(nodeid)

    def pytest_collection_modifyitems(self, items):
        items[:] = [item for item in items if not _needs_postgresql(item)]


def _record_module(recorder, command):
    with patch.object(sys, "argv", list(command)), suppress(SystemExit):
        runpy.run_module(command[0], run_name="__main__")
    recorder.save("python -m " + " ".join(command))


def _record_scenario(recorder, seed):
    """The domain's pipeline has no store, so copy its events to a log."""
    pipeline = run_scenario(seed, WEIGHTS)
    pipeline.kill()
    pipeline.run_until_idle()
    changes = UndoLog()
    log = EventLog(changes, lambda: pipeline.now)
    with changes.atomic():
        for number, (stream, event) in enumerate(pipeline.appended):
            log.append(stream, event, codec.Meta(command_id=str(number)))
    recorder.save(f"tests.kit.domain.random_scenarios.run_scenario({seed}, WEIGHTS)")


def _needs_postgresql(test):
    parameters = test.callspec.params if hasattr(test, "callspec") else {}
    if "connect" in test.fixturenames and parameters.get("connect") != "memory":
        return True
    return "postgres_server" in test.fixturenames


def _stored_event(row):
    name, schema, data = codec.encode(row.event)
    return {
        "order": order_id_of(row.stream),
        "stream": row.stream,
        "version": row.version,
        "position": row.position,
        "recorded_at": row.recorded_at,
        "type": name,
        "schema": schema,
        "data": data.decode(),
        "meta": codec.encode_meta(row.meta).decode(),
    }


def _policy_values(policy):
    """Omit the shop's business rules, which a replay never calls."""
    values = msgspec.structs.asdict(policy)
    values["zone"] = getattr(policy.zone, "key", "UTC")
    return {name: value for name, value in values.items() if value is not None and not callable(value)}


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
