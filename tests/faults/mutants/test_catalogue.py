"""Check that every mutant still applies to the current source. `make mutants` runs the mutants themselves."""

import ast
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

import psycopg
import pytest

from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.patch import PACKAGES, Edit, Mutant, PatchMismatch, copy_packages
from tests.faults.mutants.runner import Runner
from tests.faults.mutants.scenarios import SCENARIOS
from tests.kit.paths import ROOT
from tests.kit.servers.postgres import PostgresServer
from tools.migration import Definitions, functions_of

MIN_MUTANTS = 20


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_mutant_applies_and_has_valid_syntax(mutant: Mutant) -> None:
    for path, text in mutant.texts().items():
        if path.suffix == ".py":
            ast.parse(text)


def test_mutants_use_no_undefined_names(tmp_path: Path) -> None:
    """A mutant that raises NameError could count as detected without exercising its bug."""
    for mutant in MUTANTS:
        for path, text in mutant.texts().items():
            (tmp_path / "_".join((mutant.name, *path.parts))).write_text(text, encoding="utf-8")
    command = [sys.executable, "-m", "ruff", "check", "--isolated", "--target-version=py311", "--select=F821"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_mutant_uses_only_attributes_that_the_product_uses(mutant: Mutant) -> None:
    """Match by name only: private attributes in the same file, public ones anywhere in the product."""
    for path, text in mutant.texts().items():
        if path.suffix == ".py":
            added = _attributes(text) - _attributes((ROOT / path).read_text(encoding="utf-8"))
            assert {name for name in added if name.startswith("_") or name not in _product_attributes()} == set()


def _attributes(source: str) -> set[str]:
    return set(re.findall(r"\.([A-Za-z_]\w*)", source))


@cache
def _product_attributes() -> set[str]:
    paths = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    return _attributes("\n".join(path.read_text(encoding="utf-8") for path in paths))


def test_no_mutant_patches_a_migration() -> None:
    """A later migration could redefine the function and undo the bug, so mutants patch `migrations/functions`."""
    assert [edit for mutant in MUTANTS for edit in mutant.edits if Path(edit.path).parent.name == "migrations"] == []


@pytest.mark.night
@pytest.mark.parametrize(
    "mutant",
    [candidate for candidate in MUTANTS if "migrations/functions" in str(candidate.edits)],
    ids=lambda candidate: candidate.name,
)
def test_mutated_sql_function_replaces_the_original(
    mutant: Mutant, postgres_server: PostgresServer, tmp_path: Path
) -> None:
    original, mutated = (_functions(Runner(postgres_server, tmp_path, None), candidate) for candidate in (None, mutant))
    assert original.keys() == mutated.keys()
    assert {name for name in original if original[name] != mutated[name]} == {
        Path(edit.path).stem for edit in mutant.edits if edit.path.startswith("migrations/functions")
    }


def _functions(runner: Runner, mutant: Mutant | None) -> Definitions:
    with runner._database(mutant) as dsn, psycopg.connect(dsn) as connection:
        return functions_of(connection)


def test_every_mutant_has_a_scenario_and_expected_invariants() -> None:
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS) >= MIN_MUTANTS
    assert all(mutant.scenario in SCENARIOS and mutant.caught_by for mutant in MUTANTS)


def test_missing_or_ambiguous_patch_text_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "code.py").write_text("a = 1\nb = 1\n", encoding="utf-8")
    for old in ("c = 1", " = 1"):
        mutant = Mutant(name="X", bug="", scenario="", caught_by=frozenset(), edits=(Edit("code.py", old, ""),))
        with pytest.raises(PatchMismatch):
            mutant.texts(tmp_path)


@pytest.mark.night
def test_patched_copy_is_imported(tmp_path: Path) -> None:
    """The patched copy must take precedence over the installed package."""
    code = copy_packages(tmp_path, {Path("domain/values.py"): "BROKEN = True\n"})
    run = [sys.executable, "-P", "-c", "from orderwright.domain.values import BROKEN"]
    subprocess.run(run, env={"PYTHONPATH": str(code / "src")}, check=True, timeout=60)
