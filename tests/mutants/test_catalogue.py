"""The seeded bugs can still be seeded: each text that a bug replaces is there, once. `make mutants` runs them."""

import ast
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest

from tests.mutants.bench import Bench
from tests.mutants.catalogue import MUTANTS
from tests.mutants.patch import Edit, Gone, Mutant, copy_packages
from tests.mutants.runs import RUNS
from tests.servers.postgres import PostgresServer
from tools.migration import Definitions, functions_of

AT_LEAST = 20


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_bug_can_be_seeded_and_leaves_code_that_runs(mutant: Mutant) -> None:
    for path, text in mutant.texts().items():
        if path.suffix == ".py":
            ast.parse(text)


def test_no_bug_is_seeded_into_a_migration() -> None:
    """A later one that makes the function anew would mend it. The files of `migrations/functions` say what runs."""
    assert [edit for mutant in MUTANTS for edit in mutant.edits if Path(edit.path).parent.name == "migrations"] == []


@pytest.mark.parametrize(
    "mutant", [one for one in MUTANTS if "migrations/functions" in str(one.edits)], ids=lambda one: one.name
)
def test_a_function_with_a_bug_takes_the_place_of_the_right_one(
    mutant: Mutant, postgres_server: PostgresServer, tmp_path: Path
) -> None:
    right, wrong = (_functions(Bench(postgres_server, tmp_path, None), one) for one in (None, mutant))
    assert right.keys() == wrong.keys()
    assert {name for name in right if right[name] != wrong[name]} == {
        Path(edit.path).stem for edit in mutant.edits if edit.path.startswith("migrations/functions")
    }


def _functions(bench: Bench, mutant: Mutant | None) -> Definitions:
    with bench._database(mutant) as dsn, psycopg.connect(dsn) as connection:
        return functions_of(connection)


def test_every_bug_has_a_run_and_something_that_finds_it() -> None:
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS) >= AT_LEAST
    assert all(mutant.run in RUNS and mutant.caught_by for mutant in MUTANTS)


def test_a_text_that_is_gone_or_not_alone_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "code.py").write_text("a = 1\nb = 1\n", encoding="utf-8")
    for old in ("c = 1", " = 1"):
        mutant = Mutant(name="X", bug="", run="", caught_by=frozenset(), edits=(Edit("code.py", old, ""),))
        with pytest.raises(Gone):
            mutant.texts(tmp_path)


def test_what_runs_is_the_copy_with_the_bug(tmp_path: Path) -> None:
    """The unbroken original is installed, too."""
    code = copy_packages(tmp_path, {Path("domain/values.py"): "BROKEN = True\n"})
    run = [sys.executable, "-P", "-c", "from orderwright.domain.values import BROKEN"]
    subprocess.run(run, env={"PYTHONPATH": str(code / "src")}, check=True, timeout=60)
