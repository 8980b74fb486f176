"""Run the custom projection tutorial against the installed wheel while orders are flowing."""

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

import pytest

from orderwright import OrderProducer
from tests.kit.checker.decryption import DEVELOPMENT_KEY
from tests.kit.docs.page import Page
from tests.kit.postgres.projections import execute
from tests.kit.waiting import await_that
from tests.system.installed.environment import Environment

PAGE = Page("docs/how-to/event-feed.md")
PAGE.text = (
    PAGE.text.split("\n## Write your own projection\n")[1]
    + Page("docs/how-to/replay-events.md").text.split("\n## Change a projection\n")[1]
).replace("\n### ", "\n## ")
ORDER = json.loads(Page("docs/tutorial.md").blocks("json")[0])
CAPTURED = "SELECT coalesce(sum((data #>> '{amount,amount}')::int), 0) FROM events WHERE type = 'Captured'"
REVENUE_FACTOR = f"""SELECT net / ({CAPTURED}
    AND position <= (SELECT position FROM checkpoints WHERE name = 'daily_revenue')) FROM total_revenue"""

pytestmark = pytest.mark.xdist_group("installed")


@contextmanager
def flowing_orders(dsn: str) -> Iterator[None]:
    def submit() -> None:
        with OrderProducer.connect(dsn) as producer:
            for number in range(1000):
                producer.submit(ORDER | {"order_id": f"#{number}"})
                if stop.wait(0.5):
                    return

    stop = Event()
    with ThreadPoolExecutor(1) as pool:
        submitting = pool.submit(submit)
        try:
            yield
        finally:
            stop.set()
            submitting.result()


@pytest.mark.night
def test_write_replay_diff_switch_and_roll_back(installed: Environment, database: str, tmp_path: Path) -> None:
    def run(line: str) -> str:
        words = shlex.split(line)
        if words[0] in {"orderwright", "python"}:
            return installed.run(*words, at=tmp_path)
        return subprocess.check_output(words, cwd=tmp_path, text=True)

    def follow(title: str) -> str:
        before = execute(database, CAPTURED)
        await_that(lambda: execute(database, CAPTURED) > before, within_s=90)
        return "".join(map(run, "".join(PAGE.shell_blocks_under(title)).splitlines()))

    PAGE.write_files(tmp_path)
    with (tmp_path / "orderwright.toml").open("a") as settings:
        settings.write(f"database_url = {json.dumps(database)}\naccept_data_loss = true\n")
        settings.write(f'master_key = "{DEVELOPMENT_KEY}"\n')
    run("python -c 'import test_daily_revenue as test; test.test_a_refund_reduces_revenue()'")
    run("orderwright stock receive MAIN CUP-RED 3000 --delivery truck-1")
    with (
        installed.running("orderwright", "dev", "--port", "0", "--workers", "1", at=tmp_path),
        flowing_orders(database),
    ):
        follow("Run it")
        execute(database, *PAGE.blocks("sql"))
        live, new = re.findall(r"net: (\d+) -> (\d+)", follow("Build and compare"))[0]
        assert int(new) == 2 * int(live)
        assert execute(database, REVENUE_FACTOR) == [(1,)]
        follow("Switch")
        await_that(lambda: execute(database, "SELECT 1 FROM checkpoints WHERE reason ~ 'are version 2'"), within_s=30)
        assert execute(database, REVENUE_FACTOR) == [(2,)]
        follow("Roll back")
        assert execute(database, REVENUE_FACTOR) == [(1,)]
