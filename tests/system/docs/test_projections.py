"""Run the projection examples of the scaling and replay guides against a populated database."""

import re
import shlex
from pathlib import Path

import psycopg
import pytest

from orderwright.application.pipeline.projections.query_interface import ProjectionStatus
from orderwright.domain.id_encoding import encode_id
from orderwright.infrastructure.postgres.projections import READ_MODELS, status, verify
from tests.kit.docs.command_runner import command_runner
from tests.kit.docs.page import Page
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import execute

PAGE = Page("docs/operations/scaling.md")
REPLAY = Page("docs/how-to/replay-events.md")
TABLES = Page("docs/reference/tables.md")


@pytest.mark.process
def test_examples_run_and_restore_the_initial_state(tmp_path: Path, database: str) -> None:
    store_events(database, generate_history(91, 100).appended)
    with command_runner(tmp_path, database) as shell:
        shell.run("orderwright replay")
        [rebuild] = REPLAY.shell_blocks_under("Rebuild read models")
        *commands, verification = rebuild.splitlines()
        shell.run("\n".join(commands))
        code, *output = shell.call(*shlex.split(verification, comments=True)[1:])
        assert (code, REPLAY.span("all rows") in "".join(output)) == (0, True)
        with shell.assert_state_restored():
            shell.run("".join(PAGE.shell_blocks_under("Operating projections and relays")))
    assert verify(database) == []
    query = f"SELECT {TABLES.span('min(')} FROM {TABLES.span('checkpoints')} WHERE model = 'order_summary'"
    assert execute(database, query) == [(status(database)[0].position,)]


def test_every_projection_state_is_documented() -> None:
    section = Page("docs/reference/cli.md").text.partition("### orderwright projections status")[2].partition("|")[0]
    documented = set(re.findall(r"(?:is|and)\s`(\w+)`", section))
    assert documented == set(ProjectionStatus.__annotations__["state"].__args__)


def test_every_built_in_table_and_column_is_documented() -> None:
    text = TABLES.text
    for table in (table for model in READ_MODELS.values() for table in model.tables):
        (section,) = re.findall(rf"(?m)^## {table.name}\n[^#]+|^\| `{table.name}`.*", text)
        assert set(table.columns) <= set(re.findall(r"`(\w+)`", section))


def test_the_documented_join_decodes_ids(database: str) -> None:
    with psycopg.connect(database) as connection:
        stock = "(VALUES (%s)) AS stock_levels_v1 (sku)"
        query = f"SELECT count(*) FROM {stock} JOIN (VALUES (%s)) AS my_table (sku) {TABLES.span('ON ')}"
        assert connection.execute(query, [encode_id("Größe 5"), "Größe 5"]).fetchone() == (1,)


def test_the_tutorial_shows_the_example() -> None:
    assert Page("examples/daily_revenue.py").text in Page("docs/how-to/event-feed.md").blocks("python")
