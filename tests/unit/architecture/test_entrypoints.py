"""Test that entry points use commands and queries, by checking attribute access that import-linter cannot see."""

import ast

import pytest

from tests.kit.paths import ROOT

ENTRYPOINTS = ROOT / "entrypoints"
STORAGE = {"storage", "_storage", "store"}


def storage_access(source):
    """Return the numbers of the lines that use a storage attribute or import the storage module."""
    lines = set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Attribute(attr=name) if name in STORAGE:
                lines.add(node.lineno)
            case ast.ImportFrom(module=module, names=names):
                if any(".bootstrap.storage" in f"{module}.{alias.name}" for alias in names):
                    lines.add(node.lineno)
    return sorted(lines)


def test_only_bootstrap_accesses_storage():
    paths = [path for path in ENTRYPOINTS.rglob("*.py") if not path.is_relative_to(ENTRYPOINTS / "bootstrap")]
    assert paths
    found = [f"{path}:{line}" for path in paths for line in storage_access(path.read_text(encoding="utf-8"))]
    assert not found, "use application/pipeline/commands or application/pipeline/queries instead:\n" + "\n".join(found)


@pytest.mark.parametrize(
    "source",
    [
        "visit.desk.runtime.storage.safe()",
        "handler.store.now()",
        "from orderwright.entrypoints.bootstrap.storage import Storage",
        "from orderwright.entrypoints.bootstrap import storage",
    ],
)
def test_storage_access_is_detected(source):
    assert storage_access(source) == [1]
