"""`make test-changed` selects the guards, the tests of a change's subject and the tests near it."""

import subprocess

import pytest

from tests.kit.paths import ROOT
from tools.changed_tests import FURTHER_SUBJECTS, GUARDS, MAX_USERS, changed_files, read_tests, select

IN_FOLDER = "tests/integration/domain/stock/test_levels.py"
TESTS = {
    IN_FOLDER: "from orderwright.domain.stock.state import Stock",
    "tests/features/test_counts.py": "",
    "tests/system/test_one.py": "from orderwright.domain.stock import (\n    events,\n    holds,\n)",
    "tests/system/test_two.py": 'from tests.kit.clerk import Clerk\nPAGE = "docs/counts.md"',
    "tests/system/test_three.py": "from orderwright.testing import Pipeline",
    **{f"tests/system/test_user_{n}.py": "import orderwright.domain.stock.state" for n in range(MAX_USERS)},
}


@pytest.mark.parametrize(
    ("changed", "near"),
    [
        ("domain/stock/counts.py", ["tests/features/test_counts.py"]),
        ("domain/stock/holds.py", ["tests/system/test_one.py"]),
        ("domain/stock/hold.py", [IN_FOLDER]),
        ("domain/stock/state.py", [IN_FOLDER]),
        ("docs/counts.md", ["tests/system/test_two.py"]),
        ("tests/kit/clerk.py", ["tests/system/test_two.py"]),
        ("tests/system/test_one.py", ["tests/system/test_one.py"]),
        ("tests/system/test_deleted.py", []),
        ("src/orderwright/testing.py", ["tests/system/test_three.py"]),
        ("LICENSE", []),
    ],
)
def test_a_change_selects_the_guards_and_its_nearest_tests(changed, near):
    assert select([changed], TESTS) == sorted([*GUARDS, *near])


@pytest.mark.parametrize(
    ("changed", "wanted", "unwanted"),
    [
        ("domain/process/accounts/balance.py", "features/payments/test_properties.py", "features/stock/"),
        ("domain/process/accounts/balance.py", "features/payments/test_account_invariants.py", "system/browser/"),
        ("domain/stock/counts.py", "features/goods/test_properties.py", "features/payments/"),
        ("entrypoints/cli/stock.py", "features/stock/test_properties.py", "features/returns/"),
    ],
)
def test_a_change_selects_the_models_of_its_subject(changed, wanted, unwanted, monkeypatch):
    monkeypatch.chdir(ROOT)
    assert (ROOT / changed).exists()
    selected = select([changed], read_tests())
    assert f"tests/{wanted}" in selected
    assert [name for name in selected if name.startswith(f"tests/{unwanted}")] == []


def test_every_guard_and_subject_exists():
    subjects = [f"tests/features/{subject}" for subjects in FURTHER_SUBJECTS.values() for subject in subjects]
    assert [name for name in (*GUARDS, *subjects) if not (ROOT / name).exists()] == []


@pytest.mark.slow  # the quick tests do not need Git
def test_the_changes_include_new_files_and_both_names_of_a_renamed_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    script = """git init -q && echo 1 >old.py && echo 2 >same.py && git add . &&
        git -c user.name=test -c user.email=test@example.com commit -qm first && git mv old.py new.py && touch 'né w.py'"""
    subprocess.run(["bash", "-c", script], check=True)
    assert changed_files("HEAD") == ["new.py", "old.py", "né w.py"]
    with pytest.raises(SystemExit, match="COMMIT"):
        changed_files("unknown")
