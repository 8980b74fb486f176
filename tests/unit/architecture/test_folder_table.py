"""The architecture page sorts every folder of `application` into one group."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_the_architecture_page_lists_each_folder_of_application_once():
    page = (ROOT / "docs/design/architecture.md").read_text()
    table = page.partition("## The folders of `application`")[2].partition("\n## ")[0]
    folders = [path.parent.name for path in ROOT.glob("application/*/__init__.py")]
    assert sorted(re.findall(r"`(\w+)`", table)) == sorted(folders)
