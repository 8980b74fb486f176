"""Save the rounds of a comparison with other systems as JSON, from which `benchmarks.chart` draws."""

import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from benchmarks.peers.environment import PACKAGES, ROOT

Rounds = Sequence[Mapping[str, float]]


class SavedResults(msgspec.Struct, frozen=True, kw_only=True):
    """One run of a benchmark. `cases` has the figures of each round, by case and then by system."""

    machine: Sequence[str]
    versions: Mapping[str, str]
    cases: Mapping[str, Mapping[str, Rounds]]


def save_results(path: Path, *, machine: Sequence[str], cases: Mapping[str, Mapping[str, Rounds]]) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    versions = {"orderwright": project["version"]} | dict(package.split("==") for package in PACKAGES)
    results = SavedResults(machine=machine, versions=versions, cases=cases)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(msgspec.json.format(msgspec.json.encode(results)) + b"\n")


def load_results(path: Path) -> SavedResults:
    return msgspec.json.decode(path.read_bytes(), type=SavedResults)
