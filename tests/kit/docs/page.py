"""Extract code blocks from a documentation page and run them in a shell."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.paths import ROOT
from tests.kit.program import ProcessResult, Program
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV

FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.DOTALL | re.MULTILINE)


class Page:
    """A Markdown file, given by its path from the repository root."""

    def __init__(self, path: str) -> None:
        self.text = (ROOT / path).read_text(encoding="utf-8")

    def blocks(self, language: str) -> list[str]:
        """Return the fenced code blocks in this language."""
        return [dedent(text) for found, text in FENCE.findall(self.text) if found == language]

    def spans(self) -> list[str]:
        """Return the inline code spans."""
        return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", FENCE.sub("", self.text))]

    def span(self, start: str) -> str:
        """Return the first inline code span that starts with this text."""
        spans = [span for span in self.spans() if span.startswith(start)]
        assert spans, f"no code span starts with {start}"
        return spans[0]

    def console_commands(self) -> list[str]:
        """Return the commands in the console blocks, without prompts and output."""
        return re.findall(r"(?m)^\$ ((?:.*[|\\]\n)*.*)", "".join(self.blocks("console")))

    def write_files(self, directory: Path) -> None:
        """Write each block that follows a `<!-- file: NAME -->` comment to that file."""
        for name, text in re.findall(r"<!-- file: ([\w.-]+) -->\n```\w+\n(.*?)```", self.text, re.DOTALL):
            (directory / name).write_text(text, encoding="utf-8")

    def shell_blocks_under(self, title: str) -> list[str]:
        """Return the shell blocks under this heading."""
        heading = re.search(rf"\n(##+) {re.escape(title)}\n", self.text)
        text = re.split(rf"\n#{{2,{len(heading[1])}}} ", self.text[heading.end() :])[0]
        blocks = re.findall(r"```sh\n(.*?)```", text, re.DOTALL)
        assert blocks, f"no shell blocks under {title}"
        return blocks


def run(program: Program, command: str, code: int = 0, **environment: str) -> ProcessResult:
    """Run one command line as a process, and assert its exit code. The word `orderwright` is optional."""
    result = program.call(*shlex.split(command.removeprefix("orderwright "), comments=True), **environment)
    assert result.code == code, f"{command}: exit code {result.code}\n{result.out}{result.err}"
    return result


def run_script(
    script: str, directory: Path, *, within_s: float = 120, **environment: str
) -> subprocess.CompletedProcess[str]:
    """Run a script with this checkout's `orderwright` on the PATH, and assert that it succeeds."""
    shim = directory / "bin" / "orderwright"
    shim.parent.mkdir(exist_ok=True)
    shim.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m orderwright "$@"\n')
    shim.chmod(0o755)
    result = subprocess.run(
        ["bash", "-c", f"set -eu\ntrap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n{script}"],
        cwd=directory,
        env={
            "PATH": f"{shim.parent}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": str(ROOT / "src"),
            "HOME": str(directory),
            "NO_COLOR": "1",
            **ACCEPT_DATA_LOSS_ENV,
            **(MASTER_KEY_ENV if any("DATABASE_URL" in name for name in environment) else {}),
            **environment,
        },
        capture_output=True,
        text=True,
        timeout=within_s,
        check=False,
    )
    assert result.returncode == 0, result.stdout[-3000:] + result.stderr[-6000:]
    assert "Traceback" not in result.stderr
    return result
