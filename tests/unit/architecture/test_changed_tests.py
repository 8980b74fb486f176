"""`make test-changed` selects the guards and the tests near a change."""

import subprocess

import pytest

from tests.kit.paths import ROOT
from tools.changed_tests import GUARDS, MAX_USERS, changed_files, select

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


def test_every_guard_exists():
    assert [name for name in GUARDS if not (ROOT / name).exists()] == []


@pytest.mark.slow  # the quick tests do not need Git
def test_the_changes_include_new_files_and_both_names_of_a_renamed_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    script = """git init -q && echo 1 >old.py && echo 2 >same.py && git add . &&
        git -c user.name=test -c user.email=test@example.com commit -qm first && git mv old.py new.py && touch 'né w.py'"""
    subprocess.run(["bash", "-c", script], check=True)
    assert changed_files("HEAD") == ["new.py", "old.py", "né w.py"]
    with pytest.raises(SystemExit, match="COMMIT"):
        changed_files("unknown")
