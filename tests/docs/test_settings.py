"""The two pages about settings leave none out. The one about changing them is run as it stands, where somebody has set something already."""

import re
from pathlib import Path

from orderwright.application.settings.model import PREFIX, load
from tests.docs.page import Page
from tests.docs.reader import reader

AT_START = Page("docs/reference/settings.md")
LIVE = Page("docs/operations/settings.md")
ONLY_LIVE = {"paused", "rates", "intake_open"}
ROW = re.compile(r"^\| (`[a-z_]+`(?:, `[a-z_]+`)*) \| (?:`(.+?)`)? ?\|", re.MULTILINE)


def documented(text: str) -> dict[str, str]:
    """The settings of the tables and their defaults, as they would be written."""
    return {name: default for names, default in ROW.findall(text) for name in re.findall(r"[a-z_]+", names)}


def test_the_page_of_settings_tells_each_with_its_default() -> None:
    told = documented(AT_START.text)
    defaults, origins = load(environment={})
    assert set(told) == set(origins)
    given = {f"{PREFIX}{name.upper()}": default for name, default in told.items() if default}
    assert load(environment=given)[0] == defaults
    assert all(getattr(defaults, name) in (None, "", (), {}) for name, default in told.items() if not default)


def test_every_command_of_the_page_works_and_all_is_as_it_was_at_the_end(tmp_path: Path, database: str) -> None:
    with reader(tmp_path, database) as someone:
        someone.type('orderwright settings set sweep_s=1 rates.mail=50 --reason "set before"')
        with someone.leaves_all_as_it_was():
            said = someone.read(LIVE)
        [console] = LIVE.blocks("console")
        command, answer = console.removeprefix("$ orderwright ").split("\n", 1)
        assert someone.call(*command.split()) == (3, "", answer)
    assert "carrier's maintenance until 14:00" in said
    assert "closed since" in said


def test_both_pages_tell_which_settings_may_change_while_everything_runs(tmp_path: Path, database: str) -> None:
    with reader(tmp_path, database) as someone:
        live = {row["setting"] for row in someone.json("settings", "get")}
    told = set(re.findall(r"`([a-z_]+)(?:=false)?\*?`", LIVE.text))
    assert {name for name in live if name not in told and not name.startswith("breaker_")} == set()
    assert "`breaker_*`" in LIVE.text
    [section] = re.findall(r"^## Work, retries and breakers$(.*?)^## ", AT_START.text, re.MULTILINE | re.DOTALL)
    assert set(documented(section)) == live - ONLY_LIVE
