"""`orderwright reconcile` says when the pages of a statement show that it is incomplete."""

import json

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.reconcile import INCOMPLETE, MAYBE_INCOMPLETE
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import (  # noqa: F401
    orderwright_pipeline,
    orderwright_settings,
    orderwright_template,
)
from tests.kit.docs.command_runner import command_runner
from tests.kit.program import order_line


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


def test_missing_entries_come_with_a_hint_about_the_statement(orderwright_pipeline, tmp_path):  # noqa: F811
    def hints(*cursors, options=()):
        pages = [json.dumps({"movements": [], "next": cursor}) for cursor in cursors]
        (tmp_path / "pages.jsonl").write_text("\n".join(pages))
        result = CliRunner().invoke(app, ["reconcile", "--statement", "pages.jsonl", *options])
        return [hint for hint in (INCOMPLETE, MAYBE_INCOMPLETE) for _ in range(result.output.count(hint))]

    with command_runner(tmp_path, orderwright_pipeline.database_url):
        assert hints(None) == []
        orderwright_pipeline.receive_stock("TEA", 1)
        orderwright_pipeline.client.submit(order_line(0))
        orderwright_pipeline.run_until_idle()
        assert hints("capture:0", "void:0") == hints("capture:0", options=["--since", "1d"]) == [INCOMPLETE]
        assert hints("capture:0", None) == hints(None, "capture:0") == [MAYBE_INCOMPLETE]
