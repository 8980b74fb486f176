"""The pages of the manual that are not generated."""

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT

GENERATED = {"docs/reference/cli.md", "docs/reference/python-api.md"}
PAGES = {
    name: Page(name)
    for pattern in ("README.md", ".github/extending.md", "benchmarks/README.md", "docs/**/*.md", "examples/*/README.md")
    for path in sorted(ROOT.glob(pattern))
    if (name := str(path.relative_to(ROOT))) not in GENERATED
}
