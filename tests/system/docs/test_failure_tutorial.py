"""Run `docs/failure-tutorial.md` in one shell, on free ports, and compare each block's output with the page."""

import re
import sys

import pytest

from tests.kit.docs.page import FENCE, Page, run_script
from tests.kit.paths import ROOT
from tests.kit.servers.etcd import require_etcd
from tests.kit.servers.ports import reserve_ports
from tests.kit.servers.rabbitmq import required_script

PAGE = Page("docs/failure-tutorial.md")
FUNCTIONS = "examples/failure_tutorial.sh"
PORT = re.compile(r"(?:(?<=127\.0\.0\.1:)|(?<=_PORT=)|(?<=--port ))\d{4,5}")
END_OF_BLOCK = "end-of-block"


@pytest.mark.night
@pytest.mark.process
@pytest.mark.timeout(960)
def test_each_technique_fails_and_recovers_as_printed(tmp_path):
    required_script()
    require_etcd()
    page, functions = with_free_ports(PAGE.text, (ROOT / FUNCTIONS).read_text(encoding="utf-8"))
    (tmp_path / FUNCTIONS).parent.mkdir()
    (tmp_path / FUNCTIONS).write_text(functions, encoding="utf-8")
    _start_bash, *steps, (clean_up, _) = steps_of(page)
    script = [
        'exec 2>&1; PATH="$VIRTUAL_ENV/bin:$PATH"',
        f"trap '(($? == 0)) || tail -n 3 *.log; {clean_up}' EXIT",
        *(f"{commands}echo {END_OF_BLOCK}" for commands, _ in steps),
    ]
    result = run_script("\n".join(script), tmp_path, within_s=900, VIRTUAL_ENV=sys.prefix)

    assert "Traceback" not in result.stdout
    *outputs, _ = result.stdout.split(END_OF_BLOCK)
    for (commands, excerpt), output in zip(steps, outputs, strict=True):
        assert missing_lines(excerpt, output) == [], f"{commands}\n{output}"
    began, recorded = re.findall(r"(?:CaptureStarted|Captured) .*(worker@\S+)", result.stdout)[:2]
    assert began != recorded


def test_an_excerpt_matches_only_whole_lines():
    assert missing_lines("CUP  ... 95\nexit code 1", " CUP   MAIN  95\nexit code 12") == ["exit code 1"]


def with_free_ports(*texts):
    printed = set(PORT.findall("\n".join(texts)))
    free = dict(zip(printed, reserve_ports(len(printed)), strict=True))
    return [PORT.sub(lambda port: str(free[port[0]]), text) for text in texts]


def steps_of(text):
    """Return each shell block with the output that the page shows after it."""
    steps = []
    for language, block in FENCE.findall(text):
        if language == "sh":
            steps.append([block, ""])
        else:
            steps[-1][1] += block
    return steps


def missing_lines(excerpt, output):
    """Return the excerpt's lines that the output lacks. `...` matches any text, and column widths are ignored."""

    def pattern(line):
        return " +".join(map(re.escape, line.split())).replace(re.escape("..."), ".*")

    return [line for line in excerpt.splitlines() if not re.search(rf"(?m)^ *{pattern(line)} *$", output)]
