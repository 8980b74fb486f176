"""The pages of the manual are read as they stand, one after the other, on one installation that runs as they say."""

import re
import socket
from collections.abc import Callable
from pathlib import Path

import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.docs.page import ROOT, Page
from tests.docs.reader import reader
from tests.waiting import await_that

RUNNING = Page("docs/how-to/run-the-pipeline.md")
LIFE = Page("docs/design/order-lifecycle.md")
PAGES = [
    Page(f"docs/{name}.md")
    for name in (
        "how-to/troubleshooting",
        "how-to/submit-orders",
        "reference/order-schema",
        "how-to/manage-orders",
        "reference/settings",
    )
]
LINK = re.compile(r"\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)")


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


@pytest.mark.e2e
def test_every_command_works_and_all_is_as_it_was_at_the_end(
    tmp_path: Path, make_postgres: Callable[[], EmbeddedPostgres]
) -> None:
    start, stop, migrate = RUNNING.blocks("sh")
    with reader(tmp_path, make_postgres().start().dsn) as someone:
        someone.type(migrate)
        someone.type(start.replace("8077", str(free_port())))
        await_that(lambda: someone.call("doctor")[0] == 0, within_s=60)  # people read on while it starts
        with someone.leaves_all_as_it_was():
            said = someone.read(*PAGES)
        lived = {event["type"] for event in someone.json("orders", "timeline", "WEB-2001")}
        someone.type(stop)
    assert "WEB-2001" in said
    told = set(re.findall(r"`([A-Z]\w+)`", LIFE.text))
    assert told - lived == {"StockAllocated", "StockShipped"}, "these are in the stream of the stock"
    assert lived <= told


def anchors(page: Path) -> set[str]:
    """As GitHub makes them of headings."""
    headings = re.findall(r"^#+ (.+)$", page.read_text(encoding="utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize(
    "page", [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))], ids=lambda page: page.stem
)
def test_every_link_leads_somewhere(page: Path) -> None:
    text = re.sub(r"```.*?```", "", page.read_text(encoding="utf-8"), flags=re.DOTALL)
    for path, anchor in LINK.findall(text):
        target = page.parent / path if path else page
        assert target.exists(), path
        assert not anchor or anchor in anchors(target), f"{path}#{anchor}"
