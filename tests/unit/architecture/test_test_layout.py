"""Keep the tests independent of each other. They share code only through support modules."""

import ast
import re
from functools import cache
from pathlib import Path

from tests.kit.paths import ROOT

TESTS = ROOT / "tests"
FOLDERS = {"unit", "integration", "features", "system", "faults", "kit"}
MODULES = sorted(path.relative_to(TESTS) for path in TESTS.rglob("*.py"))
IMPORT_OF_TESTS = re.compile(r"^ *(?:from|import) tests\b[^(\n]*(?:\([^)]*\))?", re.MULTILINE)


@cache
def imports():
    """Return (file, parts of the dotted name after `tests`) for each import of a name from `tests`."""
    found = []
    for path in MODULES:
        for name in imported_names((TESTS / path).read_text(encoding="utf-8")):
            package, *parts = name.split(".")
            if package == "tests":
                found.append((path, parts))
    return found


def imported_names(source):
    """Parse only the import statements, because parsing every module takes seconds."""
    statements = [statement.strip() for statement in IMPORT_OF_TESTS.findall(source)]
    for node in ast.parse("\n".join(statements)).body:
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def test_every_module_is_in_one_of_the_six_folders():
    """No make target would run a test in another folder."""
    assert {path.parts[0] for path in MODULES} == {*FOLDERS, "conftest.py"}


def test_the_kit_contains_no_test_file():
    assert list(TESTS.glob("kit/**/test_*.py")) == []


def test_no_module_imports_a_test_or_a_conftest():
    def is_test(parts):
        return any(part.startswith("test_") or part == "conftest" for part in parts)

    assert [(path, parts) for path, parts in imports() if is_test(parts)] == []


def test_a_module_imports_only_from_the_kit_and_from_its_own_folder():
    """For the kit itself, this means that it imports from no other folder."""
    assert [(path, parts) for path, parts in imports() if parts[0] not in {"kit", path.parts[0]}] == []


def test_the_folders_of_unit_and_integration_tests_mirror_the_source():
    folders = {path.parent for path in MODULES if path.parts[0] in {"unit", "integration"}}
    mirrored = {"/".join(folder.parts[1:]) for folder in folders} - {"architecture"}
    assert [name for name in sorted(mirrored) if not (ROOT / name).is_dir() and not (TESTS / name).is_dir()] == []


def further_tests():
    """Return the paths in the guide's table "Further tests": those of the source, and those of the tests."""
    table = (TESTS / "README.md").read_text(encoding="utf-8").partition("| Further tests |")[2].partition("\n\n")[0]
    paths = re.findall(r"`(\w+/[^`]+)`", table)
    tests = {path for path in paths if path.partition("/")[0] in FOLDERS}
    return {ROOT / path for path in paths if path not in tests}, {TESTS / path for path in tests}


def test_the_guide_names_only_existing_paths():
    sources, tests = further_tests()
    assert [path for path in sorted(sources | tests) if not path.exists()] == []


def test_the_guide_leads_to_tests_for_every_module_of_domain_and_application():
    listed, _ = further_tests()

    def has_tests(module):
        folder = module.parent.relative_to(ROOT)
        is_application = folder.parts[0] == "application"
        if is_application:  # a nested folder belongs to the subject that contains it
            folder = Path(*folder.parts[:3])
        is_top_level = len(folder.parts) == (2 if is_application else 1)
        pattern = f"test_{module.stem}.py" if is_top_level else "test_*.py"
        mirrored = [path for tier in ("unit", "integration") for path in (TESTS / tier / folder).glob(pattern)]
        subject = TESTS / "features" / (module.stem if is_top_level else folder.name)
        return mirrored or subject.is_dir() or listed & {module, *module.parents}

    modules = [path for layer in ("domain", "application") for path in (ROOT / layer).rglob("[!_]*.py")]
    assert [module for module in modules if not has_tests(module)] == []
