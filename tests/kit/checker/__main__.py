"""Command line of the invariant checker. Exit codes: 0 valid, 1 invariant violated, 2 evidence incomplete.

Usage:
    python -m tests.kit.checker --dsn DSN --ledger ledger.db --history history.jsonl [--expect '{"attempts": 4}']
    python -m tests.kit.checker --recorded FILE
"""

import argparse
import json
import sys
from dataclasses import replace
from pathlib import Path

from tests.kit.checker.api import check_invariants, collect_evidence
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.sources import read_recorded, record


def main(arguments: list[str] | None = None) -> int:
    options = _parser().parse_args(arguments)
    evidence = _load_evidence(options)
    if options.record:
        options.record.write_text("\n".join(record(evidence)) + "\n", encoding="utf-8")
    verdict = check_invariants(evidence, expect=_parse_expectations(options))
    text = json.dumps(verdict.as_json(), indent=2, ensure_ascii=False) if options.json else verdict.as_text()
    sys.stdout.write(text + "\n")
    return {True: 0, False: 1, None: 2}[verdict.valid]


def _load_evidence(options: argparse.Namespace) -> Evidence:
    if options.recorded:
        return read_recorded(options.recorded.read_text(encoding="utf-8").splitlines())
    gathered = collect_evidence(
        options.dsn, ledger=options.ledger, history=options.history, watched=options.watched, logs=options.logs
    )
    return replace(gathered, whole=not options.running)


def _parse_expectations(options: argparse.Namespace) -> Expect:
    """Parse the JSON of `--expect`, converting lists to sets and tuples."""
    fields = {"all_closed": options.all_closed, **json.loads(options.expect)}
    for name, kind in (("required", frozenset), ("errors", tuple), ("canaries", tuple)):
        if name in fields:
            fields[name] = kind(fields[name])
    return Expect(**fields)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="checker", description="Check the invariants of a test run.")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--dsn", help="database to check (opened read-only)")
    source.add_argument("--recorded", type=Path, help="evidence written by --record, instead of database and files")
    parser.add_argument("--ledger", type=Path, help="the simulator's ledger (SQLite)")
    parser.add_argument("--history", type=Path, help="client requests and their outcomes (JSON Lines)")
    parser.add_argument("--watched", type=Path, help="the observer's samples (JSON Lines)")
    parser.add_argument("--logs", type=Path, help="directory with the process logs (*.log)")
    parser.add_argument("--expect", default="{}", help="limits and allowed errors as JSON; see expect.py")
    parser.add_argument("--all-closed", action="store_true", help="treat an open order as a violation")
    parser.add_argument("--running", action="store_true", help="projections may be behind")
    parser.add_argument("--record", type=Path, help="also write all evidence to this file")
    parser.add_argument("--json", action="store_true", help="print the verdict as JSON")
    return parser


if __name__ == "__main__":
    sys.exit(main())
