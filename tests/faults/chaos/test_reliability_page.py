"""`docs/reliability.md` refers to existing commands, and the report explains its columns."""

import re

import pytest

from tests.faults.chaos.__main__ import TABLE, main
from tests.faults.chaos.matrix import load_rows
from tests.faults.chaos.report import LEGEND, markdown
from tests.kit.docs.page import Page
from tests.kit.paths import ROOT

PAGE = Page("docs/reliability.md")


def test_the_documented_command_lists_every_fault(capfd: pytest.CaptureFixture[str]) -> None:
    assert "make chaos ARGS=--list" in PAGE.text
    assert main(["--list"]) == 0
    listed = capfd.readouterr().out
    assert set(re.findall(r"\bF\d+[a-z]?\b", listed)) == {row.number for row in load_rows().values()}


def test_the_report_explains_its_columns_and_the_page_gives_its_location() -> None:
    columns = re.findall(r"[a-z. ]*[a-z.]", markdown([]).splitlines()[0])
    documented = {word for row in re.findall(r"^\| ([a-z., ]+) \|", LEGEND, re.MULTILINE) for word in row.split(", ")}
    assert {column.strip() for column in columns} - {"row", "fault", "how", "took"} <= documented
    assert f"`{TABLE.relative_to(ROOT)}`" in PAGE.text


def test_referenced_make_targets_exist() -> None:
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    targets = set(re.findall(r"\bmake ([a-z-]+)", "".join([*PAGE.blocks("sh"), *re.findall(r"`[^`\n]+`", PAGE.text)])))
    assert len(targets) >= 4
    assert {target for target in targets if not re.search(rf"^{target}:", makefile, re.MULTILINE)} == set()
