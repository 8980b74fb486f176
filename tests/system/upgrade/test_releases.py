"""The changelog lists the releases' commits, and the upgrade tests notice a clone without them."""

import re
import tomllib

import pytest

from tests.kit.paths import ROOT
from tests.system.upgrade.releases import checkout_release


def test_each_commit_in_the_changelog_has_its_version(tmp_path):
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    releases = re.findall(r"^\| ([\d.]+).* \| `(\w+)` \|$", changelog, re.MULTILINE)
    assert len(releases) >= 8
    for version, commit in releases:
        project = checkout_release(commit, tmp_path, {}).source / "pyproject.toml"
        assert tomllib.loads(project.read_text(encoding="utf-8"))["project"]["version"] == version


@pytest.mark.parametrize(("ci", "outcome"), [("true", pytest.fail.Exception), ("", pytest.skip.Exception)])
def test_a_missing_release_fails_in_ci_and_is_skipped_elsewhere(tmp_path, monkeypatch, ci, outcome):
    monkeypatch.setenv("CI", ci)
    with pytest.raises((pytest.fail.Exception, pytest.skip.Exception), match="not in the history") as raised:
        checkout_release("0" * 40, tmp_path, {})
    assert raised.type is outcome
