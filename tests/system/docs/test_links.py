"""Check the references to and from the documentation that `make docs`, which checks links and anchors, cannot see."""

import re
from pathlib import Path

import pytest

from tests.kit.paths import ROOT

MANUAL = sorted((ROOT / "docs").rglob("*.md"))
PAGES = [*sorted(ROOT.glob("*.md")), ROOT / "tests/README.md", *MANUAL]
LAYERS = ("application", "domain", "entrypoints", "infrastructure", "workers")
DIRECTORIES = (*LAYERS, "benchmarks", "deploy", "docs", "examples", "migrations", "src", "tests", "tools")
LINK = re.compile(r"\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)")
SOURCE_PATH = re.compile(rf"`((?:{'|'.join(DIRECTORIES)})/[\w./@*-]*)(?:`|::)")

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


def test_pages_named_in_source_code_exist() -> None:
    missing = [
        f"{source.relative_to(ROOT)}: {path}"
        for directory in (*LAYERS, "benchmarks", "examples", "tools")
        for source in (ROOT / directory).rglob("*.py")
        for path in re.findall(r"(?<!/)\bdocs/[\w/-]+\.md", source.read_text(encoding="utf-8"))
        if not (ROOT / path).exists()
    ]
    assert not missing
