"""`docs/reliability.md` lists every fault, explains the report and refers to existing commands and files."""

import re

from tests.chaos.__main__ import TABLE
from tests.chaos.matrix import load_rows
from tests.chaos.report import faults, markdown
from tests.docs.page import ROOT, Page

PAGE = Page("docs/reliability.md")


def test_page_lists_every_fault() -> None:
    assert faults(load_rows().values()) in PAGE.text, "update the table from `make chaos ARGS=--list`"


def test_page_explains_the_report_columns_and_location() -> None:
    columns = re.findall(r"[a-z. ]*[a-z.]", markdown([]).splitlines()[0])
    documented = {
        word for row in re.findall(r"^\| ([a-z., ]+) \|", PAGE.text, re.MULTILINE) for word in row.split(", ")
    }
    assert {column.strip() for column in columns} - {"row", "fault", "how", "took"} <= documented
    assert f"`{TABLE.relative_to(ROOT)}`" in PAGE.text


def test_referenced_make_targets_and_files_exist() -> None:
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    targets = set(re.findall(r"\bmake ([a-z-]+)", "".join([*PAGE.blocks("sh"), *re.findall(r"`[^`\n]+`", PAGE.text)])))
    assert len(targets) >= 4
    assert {target for target in targets if not re.search(rf"^{target}:", makefile, re.MULTILINE)} == set()
    files = set(re.findall(r"`((?:tests|infrastructure)/[\w./-]+)`", PAGE.text))
    assert len(files) >= 8
    assert {name for name in files if not (ROOT / name).exists()} == set()
