"""The architecture page and the diagrams describe the source as it is."""

import re
import tomllib
from pathlib import Path

from orderwright.application.pipeline.projections.order_stages import ORDER_STATUSES

ROOT = Path(__file__).parents[3]


def section(title):
    return (ROOT / "docs/design/architecture.md").read_text().partition(f"## {title}")[2].partition("\n## ")[0]


def test_the_folders_of_application_are_in_the_order_that_the_import_contract_enforces():
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    [layers] = [contract["layers"] for contract in contracts if contract["name"].startswith("Folders of application")]
    assert re.findall(r"\| \[`(\w+)/`\]", section("The folders of `application`")) == layers


def test_each_file_of_the_reading_path_defines_its_starting_point():
    starts = re.findall(r"\(\.\./\.\./(\S+)\) \| `(\w+)`", section("Reading path"))
    assert starts
    for path, name in starts:
        assert re.search(rf"(def|class) {name}\b", (ROOT / path).read_text()), path


def test_the_status_diagram_shows_every_order_status():
    names = re.findall(r'class="name[^>]*>(\w+)<', (ROOT / "docs/pictures/order-statuses.svg").read_text())
    assert sorted(names) == sorted(ORDER_STATUSES.values())
