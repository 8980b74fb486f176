"""On a terminal, a log line replaces the progress bar, which then appears again below it."""

import os
import re
import sys

import pytest

from orderwright.entrypoints.cli.submit import PARALLEL_MIN_BYTES
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.program import order_line
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.terminal import answer_prompts, orderwright_command

TERMINAL = {"PATH": os.environ["PATH"], "TERM": "xterm", "LANG": "C.UTF-8"}
ERASE_LINE = "\r\x1b[2K"
PROGRAM = """
import logging
from orderwright.application.support.diagnostics import logs
from orderwright.entrypoints.cli.output import progress

logs.configure(pretty=True, level="info")
with progress("reading events"):
    logging.getLogger("library").warning("during the bar")
print("unfinished line", end=" ", flush=True)
logging.getLogger("library").warning("after the bar")
"""


def visible_warnings(screen):
    """Return the lines with a warning as a terminal shows them, with `TIME` in place of the timestamp."""
    lines = [line.rpartition(ERASE_LINE)[2] for line in screen.split("\r\n")]
    plain = [re.sub(r"\r|\x1b\[[\d;?]*\w", "", line) for line in lines]
    return [re.sub(r"\d{4}-\S+Z \[warning *\]", "TIME", line) for line in plain if "[warning" in line]


@pytest.mark.parametrize("padding", [0, PARALLEL_MIN_BYTES], ids=["one process", "child processes"])
def test_a_warning_of_submit_has_its_own_line(database, tmp_path, padding):
    (tmp_path / "orders.jsonl").write_bytes(order_line(1) + b"\n".ljust(1000) * (padding // 1000))
    stopped_broker = f"amqp://guest:guest@127.0.0.1:{reserve_port()}//"
    environment = (
        TERMINAL
        | ACCEPT_DATA_LOSS_ENV
        | MASTER_KEY_ENV
        | {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": stopped_broker}
    )
    screen = answer_prompts(orderwright_command("submit", "orders.jsonl"), [], cwd=tmp_path, env=environment)
    warnings = visible_warnings(screen)
    assert warnings
    assert [line for line in warnings if not line.startswith("TIME")] == []
    assert "1 accepted  0 rejected" in screen.rpartition("warning\x1b")[2]


def test_a_warning_erases_a_progress_bar_but_no_other_text():
    during, after = visible_warnings(answer_prompts([sys.executable, "-c", PROGRAM], [], env=TERMINAL))
    assert during.startswith("TIME during the bar")
    assert after.startswith("unfinished line TIME after the bar")


def test_a_dumb_terminal_gets_no_sequence_that_erases_a_line():
    screen = answer_prompts([sys.executable, "-c", PROGRAM], [], env=TERMINAL | {"TERM": "dumb"})
    assert "during the bar" in screen
    assert ERASE_LINE not in screen
