"""Readers can paste the manual's commands into the shells of macOS: interactive zsh, and Bash 3.2 with BSD tools."""

import re
import subprocess

import pytest

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT

FUNCTIONS = ROOT / "examples/failure_tutorial.sh"
LITERAL = re.compile(r"""(?s)<<-? ?'(\w+)'.*?\n\1\n|\\.|'[^']*'|"(?:\\.|[^"\\])*"|\$[?!#*]""")
COMMENT = r"(?:^|\s)#"
SPECIAL_IN_ZSH = rf"{COMMENT}|[*?\[]|!\S|\s=\w"
MISSING_ON_MACOS = r"&>>|\|&|\b(?:tac|mapfile|readarray|coproc|timeout|setsid|nproc|wait -n|(?:declare|local) -[Agn])\b"


def lines_with(pattern, script):
    """Return the lines that match outside of quotes and here-documents."""
    return [line for line in LITERAL.sub("_", script).splitlines() if re.search(pattern, line)]


def commands_of(page):
    return "".join(Page(page).blocks("sh"))


@pytest.mark.parametrize("page", ["README.md", "docs/tutorial.md"])
def test_the_first_pages_use_nothing_that_zsh_reads_differently(page):
    assert lines_with(SPECIAL_IN_ZSH, commands_of(page)) == []


def test_no_shell_block_has_a_comment():
    """Interactive zsh passes a comment to the command as arguments."""
    paths = [*ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/*/README.md")]
    pages = {str(path.relative_to(ROOT)) for path in paths}
    assert {page: lines for page in pages if (lines := lines_with(COMMENT, commands_of(page)))} == {}


@pytest.mark.parametrize(
    ("script", "is_rejected"),
    [
        ("make demo  # the order's events", True),
        ("pip install .[web]", True),
        ("curl http://127.0.0.1/orders?limit=1", True),
        ("orderwright webhooks add --event order.*", True),
        ("echo done!now", True),
        ("echo =x", True),
        ("pip install \".[web]\" && orderwright orders show '#1' || echo $?", False),
        ("python - <<'END'\nprint([1])  # a list\nEND\n", False),
    ],
)
def test_only_unquoted_special_characters_are_rejected(script, is_rejected):
    assert bool(lines_with(SPECIAL_IN_ZSH, script)) == is_rejected


def test_the_failure_tutorial_starts_bash_in_a_block_of_its_own():
    """Further lines of that block would run in zsh, after Bash has ended."""
    assert Page("docs/failure-tutorial.md").blocks("sh")[0] == "bash\n"


def test_the_failure_tutorial_needs_neither_bash_4_nor_gnu_tools():
    functions = re.sub(rf"(?m){COMMENT}.*", "", FUNCTIONS.read_text(encoding="utf-8"))
    assert lines_with(MISSING_ON_MACOS, functions + commands_of("docs/failure-tutorial.md")) == []


def test_the_failure_tutorial_stops_the_newest_job_first_when_process_ids_wrap_around(tmp_path):
    script = """
        source "$1"
        jobs() { printf '%s\\n' 99000 99900 300; }
        kill() { :; }
        wait() { echo "$1"; }
        clean_up
    """
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "scratch": str(tmp_path / "scratch")}
    stopped = subprocess.check_output(["bash", "-c", script, "bash", FUNCTIONS], env=environment, text=True)
    assert stopped.split() == ["300", "99900", "99000"]
