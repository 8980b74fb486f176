"""Run the README's quick start and the tutorial in an empty directory."""

import re
import shlex
import sys
from pathlib import Path

import pytest
from kombu import Connection

from tests.kit.docs.page import Page, run, run_script
from tests.kit.paths import ROOT
from tests.kit.program import Program
from tests.kit.waiting import await_that

README = Page("README.md")
TUTORIAL = Page("docs/tutorial.md")
SHELL_FUNCTIONS = """
await_event() {
    for attempt in $(seq 60); do
        orderwright orders show "$1" --json | grep -qw "$2" && return
    done
    return 1
}
"""


@pytest.mark.process
def test_quick_start_and_tutorial_work_as_written(tmp_path: Path) -> None:
    README.write_files(tmp_path)
    TUTORIAL.write_files(tmp_path)
    _install, start, first_order, replay = README.shell_blocks_under("Quick start")
    tutorial_start, submit, cancel, receive, refund = TUTORIAL.blocks("sh")
    assert start.startswith(tutorial_start.strip())
    script = [
        SHELL_FUNCTIONS,
        f"{start.strip()} &",
        first_order,
        "await_event WEB-1001 OrderClosed",
        replay,
        submit,
        "await_event WEB-1002 FulfillmentPlanned",
        submit.splitlines()[-1],
        cancel,
        "await_event WEB-1002 LinesCancelled",
        receive,
        "await_event WEB-1002 OrderClosed",
        refund,
    ]
    result = run_script("\n".join(script), tmp_path, within_s=240)
    assert "EUR 24.90" in result.stdout
    assert [output for output in TUTORIAL.blocks("text") if output not in result.stdout + result.stderr] == []
    assert "closed: delivered, except for the cancelled units" in result.stdout
    assert (tmp_path / ".orderwright").is_dir()


@pytest.mark.process
def test_the_kombu_producer_submits_the_order(tmp_path: Path, database: str, rabbitmq: str) -> None:
    README.write_files(tmp_path)
    [producer] = README.blocks("python")
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": rabbitmq})
    script = shlex.join([sys.executable, "-c", producer])
    with Connection(rabbitmq) as connection:
        connection.channel().queue_delete("ow_orders")
    assert "NO_ROUTE" in run_script(f"! {script} 2>&1", tmp_path, ORDERWRIGHT_BROKER_URL=rabbitmq).stdout
    run(program, "broker setup")
    run_script(script, tmp_path, ORDERWRIGHT_BROKER_URL=rabbitmq)
    with program.running("intake"):
        await_that(lambda: "OrderPlaced" in program.call("orders", "timeline", "WEB-1001").out, within_s=60)


def test_every_make_target_that_the_readme_names_exists() -> None:
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    targets = set(re.findall(r"\bmake (\w+)", "".join(README.blocks("sh"))))
    assert targets
    for target in targets:
        assert re.search(rf"^{target}:", makefile, re.MULTILINE), target
