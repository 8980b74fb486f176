"""Run the examples in `docs/operations/projections.md` against a populated database."""

import re
from pathlib import Path

import pytest

from orderwright.application.projections.read_models import ProjectionStatus
from orderwright.infrastructure.postgres.projections import status, verify
from tests.application.projections.histories import company, store_events
from tests.docs.page import Page
from tests.docs.reader import reader
from tests.infrastructure.postgres.projections.read_side import execute

PAGE = Page("docs/operations/projections.md")


@pytest.mark.e2e
def test_examples_run_and_restore_the_initial_state(tmp_path: Path, database: str) -> None:
    store_events(database, company(91, 100).appended)
    with reader(tmp_path, database) as shell:
        shell.type("orderwright replay")
        with shell.leaves_all_as_it_was():
            shell.read(PAGE)
    assert verify(database) == []
    (query,) = PAGE.blocks("sql")
    assert execute(database, query) == [(status(database)[0].position,)]


def test_every_projection_state_is_documented() -> None:
    documented = set(re.findall(r"^\| (\w+) \|", PAGE.text, re.MULTILINE)) - {"state"}
    assert documented == set(ProjectionStatus.__annotations__["state"].__args__)
