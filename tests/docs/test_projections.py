"""`docs/operations/projections.md` is run as it stands, on a database with a history."""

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
def test_every_command_works_and_all_is_as_it_was_at_the_end(tmp_path: Path, database: str) -> None:
    store_events(database, company(91, 100).appended)
    with reader(tmp_path, database) as someone:
        someone.type("orderwright replay")
        with someone.leaves_all_as_it_was():
            someone.read(PAGE)
    assert verify(database) == []
    (query,) = PAGE.blocks("sql")
    assert execute(database, query) == [(status(database)[0].position,)]


def test_the_page_tells_every_state_that_the_status_knows() -> None:
    told = set(re.findall(r"^\| (\w+) \|", PAGE.text, re.MULTILINE)) - {"state"}
    assert told == set(ProjectionStatus.__annotations__["state"].__args__)
