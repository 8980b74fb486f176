"""Runtime settings invariant (K29): changes are linearizable, and no process reverts to an older version.

A `settings` history line records one call to the settings store. Its other fields depend on `call`:

    read     client, began, ended, version, values
    change   client, began, ended, expected, values, outcome, version
    seen     client, at, version, values: a process applied this version
    start    version, values: the initial state (default: version 0, no values)

The outcome of a change is `done` (`version` is the new version), `refused` (`version` is the one found) or `unknown`
(no end time). `store` distinguishes several stores. Times are seconds on one monotonic clock.

The process logs also record each applied version, across restarts; see `SETTINGS_APPLIED`.
"""

import json
from collections import defaultdict
from collections.abc import Mapping
from math import inf

from tests.kit.checker.evidence import Evidence, Row
from tests.kit.checker.linearizability import START, Call, State, linearizability_violations
from tests.kit.checker.verdict import Findings

SETTINGS_APPLIED = "settings in force"
LOGGING_ROLES = ("worker", "relay", "intake")  # each log has one writer at a time, unlike that of CLI commands
KINDS = {"done": "change", "refused": "refused", "unknown": "lost"}


def settings_are_linearizable(evidence: Evidence) -> Findings:
    yield from _logged_regressions(evidence.logs or {})
    if evidence.history is None:
        return
    stores = defaultdict[str, list[Row]](list)
    for line in evidence.history_entries("settings"):
        stores[line.get("store", "settings")].append(line)
    for store, lines in stores.items():
        yield from ((store, problem) for problem in settings_violations(lines))


def _logged_regressions(logs: Mapping[str, list[str]]) -> Findings:
    """Check that no process logs an older version than before, even after a restart."""
    for name, lines in logs.items():
        if name.startswith(LOGGING_ROLES):
            applied = [json.loads(line) for line in lines if line.startswith("{") and SETTINGS_APPLIED in line]
            calls = [{"call": "seen", "client": name, "at": at, **entry} for at, entry in enumerate(applied)]
            yield from (("settings", problem) for problem in _version_regressions(calls))


def settings_violations(lines: list[Row]) -> list[str]:
    """Return the violations in the recorded calls to one settings store."""
    start = next((_state(line) for line in lines if line["call"] == "start"), START)
    calls = [_call(line) for line in lines if line["call"] in ("read", "change")]
    return [*linearizability_violations(calls, start), *_version_regressions(lines), *_unwritten_versions(lines, start)]


def _call(line: Row) -> Call:
    kind = "read" if line["call"] == "read" else KINDS[line["outcome"]]
    return Call(
        client=line["client"],
        kind=kind,
        began=line["began"],
        ended=inf if kind == "lost" else line["ended"],
        expected=line.get("expected"),
        version=line.get("version"),
        value=_canonical_json(line["values"]),
    )


def _version_regressions(lines: list[Row]) -> list[str]:
    """Report processes that applied an older version after a newer one."""
    problems, latest = [], dict[str, int]()
    for line in sorted((line for line in lines if line["call"] == "seen"), key=lambda line: line["at"]):
        client, version = line["client"], line["version"]
        if version < latest.get(client, 0):
            problems.append(f"{client} reverted from version {latest[client]} to version {version}")
        latest[client] = version
    return problems


def _unwritten_versions(lines: list[Row], start: State) -> list[str]:
    """Report processes that applied settings that were never written."""
    written = {start}
    for line in lines:
        if line["call"] == "change" and line["outcome"] in ("done", "unknown"):
            written.add((line["expected"] + 1, _canonical_json(line["values"])))
    applied = [line for line in lines if line["call"] == "seen" and _state(line) not in written]
    return [
        f"{line['client']} applied version {line['version']} ({_canonical_json(line['values'])}) without a write"
        for line in applied
    ]


def _state(line: Row) -> State:
    return line["version"], _canonical_json(line["values"])


def _canonical_json(values: object) -> str:
    return json.dumps(values, sort_keys=True, separators=(",", ":"))
