"""The changelog lists the releases' commits, and the upgrade tests notice a clone without them."""

import re
import subprocess
import tomllib

import pytest

from tests.kit import stored_formats
from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.system.upgrade.releases import PREVIOUS_MIGRATION, PREVIOUS_RELEASE, checkout_release


def test_the_record_of_stored_formats_includes_the_previous_release(tmp_path):
    migrations = (checkout_release(PREVIOUS_RELEASE, tmp_path, {}).source / "migrations").glob("[0-9]*.sql")
    newest = max(int(path.name[:4]) for path in migrations)
    assert newest == PREVIOUS_MIGRATION
    assert stored_formats.released()["migration"] >= newest, "Record the release, as CONTRIBUTING.md describes."


def test_each_commit_in_the_changelog_has_its_version(tmp_path):
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    releases = re.findall(r"^\| ([\d.]+).* \| `(\w+)` \|$", changelog, re.MULTILINE)
    assert len(releases) >= 8
    for version, commit in releases:
        project = checkout_release(commit, tmp_path, {}).source / "pyproject.toml"
        assert tomllib.loads(project.read_text(encoding="utf-8"))["project"]["version"] == version


def test_a_pinned_clone_moves_to_the_next_release_and_back_to_main(tmp_path):
    def shell(command, directory="source"):
        return subprocess.check_output(["sh", "-ec", command], cwd=tmp_path / directory, text=True).strip()

    def publish(changelog):
        (tmp_path / "origin/CHANGELOG.md").write_text(changelog)
        commit = "git -c user.name=test -c user.email=test@shop.example commit --quiet --no-gpg-sign -m release"
        return shell(f"git add .; {commit}; git rev-parse HEAD", "origin")

    guide = Page("docs/operations/upgrade.md")
    pin = guide.span("git switch --detach")
    shell("git init --initial-branch main origin", ".")
    first = publish("first")
    shell("git clone origin source", ".")
    shell(pin.replace("COMMIT", first))
    second = publish("second")
    latest = publish(second)

    shell(guide.span("git fetch"))
    shell(pin.replace("COMMIT", shell(guide.span("git show origin"))))
    assert shell("git rev-parse HEAD") == second
    shell(guide.span("git switch main"))
    assert shell("git pull --quiet; git rev-parse HEAD") == latest


@pytest.mark.parametrize(("ci", "outcome"), [("true", pytest.fail.Exception), ("", pytest.skip.Exception)])
def test_a_missing_release_fails_in_ci_and_is_skipped_elsewhere(tmp_path, monkeypatch, ci, outcome):
    monkeypatch.setenv("CI", ci)
    with pytest.raises((pytest.fail.Exception, pytest.skip.Exception), match="not in the history") as raised:
        checkout_release("0" * 40, tmp_path, {})
    assert raised.type is outcome
