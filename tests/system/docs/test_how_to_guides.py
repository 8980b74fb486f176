"""Run the commands of the how-to guides in sequence against one installation."""

import re
from collections.abc import Callable
from pathlib import Path

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.docs.command_runner import command_runner
from tests.kit.docs.page import Page
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

RUNNING = Page("docs/operations/processes.md")
POSTGRES = Page("docs/operations/postgres.md")
LIFECYCLE = Page("docs/design/order-lifecycle.md")
ORDERS = Page("docs/how-to/manage-orders.md")
RUNBOOK = Page("docs/operations/runbook.md")
PAGES = [
    Page(f"docs/{name}.md")
    for name in (
        "how-to/submit-orders",
        "reference/order-schema",
    )
]


def test_documented_commands_succeed_and_produce_the_documented_events(
    tmp_path: Path, make_postgres: Callable[[], EmbeddedPostgres]
) -> None:
    start, stop = RUNNING.shell_blocks_under("Run the pipeline")
    [migrate] = POSTGRES.shell_blocks_under("Choose a database")
    with command_runner(tmp_path, make_postgres().start().dsn) as runner:
        runner.run(migrate)
        runner.run(start.replace("8077", str(reserve_port())))
        await_that(lambda: runner.call("doctor")[0] == 0, within_s=60)
        with runner.assert_state_restored():
            for title in ("Diagnose a problem", "Circuit breakers", "Dead letters", "Reconciliation"):
                runner.run(*RUNBOOK.shell_blocks_under(title))
            output = runner.run_pages(*PAGES)
            output += runner.run(*ORDERS.shell_blocks_under("Find an order"))
            output += runner.run("orderwright stock receive MAIN CUP-BLUE 100 --delivery truck-2")
        await_that(lambda: "OrderClosed" in runner.run("orderwright orders timeline WEB-2001"), within_s=60)
        recorded = {event["type"] for event in runner.json("orders", "timeline", "WEB-2001")}
        runner.run(stop)
    assert "WEB-2001" in output
    documented = set(re.findall(r"`([A-Z]\w+)`", LIFECYCLE.text))
    assert documented - recorded == {"StockAllocated", "StockShipped"}, "only stock events are absent from the timeline"
    assert recorded <= documented
