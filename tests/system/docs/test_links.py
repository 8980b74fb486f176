"""Check the references to and from the documentation that `make docs`, which checks links and anchors, cannot see."""

import re
from pathlib import Path

import pytest

from tests.kit.paths import ROOT

MANUAL = sorted((ROOT / "docs").rglob("*.md"))
FOR_CONTRIBUTORS = [ROOT / name for name in (".github/extending.md", "benchmarks/README.md", "tests/README.md")]
PAGES = [*sorted(ROOT.glob("*.md")), *FOR_CONTRIBUTORS, *MANUAL]
LAYERS = ("application", "domain", "entrypoints", "infrastructure", "workers")
DIRECTORIES = (*LAYERS, "benchmarks", "deploy", "docs", "examples", "migrations", "src", "tests", "tools")
LINK = re.compile(r"\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)")
SOURCE_PATH = re.compile(rf"`((?:{'|'.join(DIRECTORIES)})/[\w./@*-]*)(?:`|::)")
MANUAL_REFERENCE = re.compile(r"(?<![/\w])((?:docs|\.github)/[\w/-]+\.md)(?:#([\w-]+))?")

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def prose(page: Path) -> str:
    return re.sub(r"```.*?```", "", page.read_text(encoding="utf-8"), flags=re.DOTALL)


def links(page: Path) -> list[tuple[Path, str]]:
    return [((page.parent / path).resolve() if path else page, anchor) for path, anchor in LINK.findall(prose(page))]


@each_page
def test_source_paths_exist(page: Path) -> None:
    paths = [path for path in SOURCE_PATH.findall(prose(page)) if "NNNN" not in path]
    roots = (ROOT, ROOT / "tests")  # tests may be cited relative to their directory
    missing = [path for path in paths if not any(any(root.glob(path)) for root in roots)]
    assert not missing


def test_every_page_is_linked_from_another_page() -> None:
    linked = {target for page in PAGES for target, _ in links(page) if target != page}
    assert not set(MANUAL) - linked


def test_pages_and_anchors_named_in_source_code_and_deployment_files_exist() -> None:
    """Error messages, `doctor`, alert rules and comments send the reader to these places."""
    code = [file for name in (*LAYERS, "benchmarks", "examples", "tools") for file in (ROOT / name).rglob("*.py")]
    deployment = [file for file in (ROOT / "deploy").rglob("*") if file.is_file() and file.suffix != ".pyc"]
    broken = {
        str(file.relative_to(ROOT)): references
        for file in (*code, *deployment, ROOT / "docker-compose.yml", ROOT / "Dockerfile")
        if (references := broken_references(file.read_text(encoding="utf-8")))
    }
    assert not broken


def test_a_missing_page_or_anchor_is_detected() -> None:
    broken = ["docs/operations/runbook.md#no-such-heading", "docs/no-such-page.md"]
    assert broken_references(" ".join(["docs/operations/runbook.md#dead-letters", *broken])) == broken


def broken_references(text: str) -> list[str]:
    return [match[0] for match in MANUAL_REFERENCE.finditer(text) if not exists(ROOT / match[1], match[2])]


def exists(page: Path, anchor: str | None) -> bool:
    if not page.exists():
        return False
    headings = re.findall(r"(?m)^#+ (.+)$", prose(page))
    anchors = {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}
    return anchor is None or anchor in anchors
