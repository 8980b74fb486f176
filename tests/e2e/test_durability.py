"""Who writes orders does not begin on a server that may forget them, unless somebody accepted that."""

from collections.abc import Callable
from contextlib import closing

import psycopg
import pytest
from psycopg.conninfo import make_conninfo
from structlog.testing import capture_logs

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.durability import require_durability, tell
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.e2e.program import Program, order_line

pytestmark = pytest.mark.e2e

DURABLE = {"fsync": "on", "synchronous_commit": "on", "full_page_writes": "on"}


def asked(dsn: str, *, accept: bool = False) -> dict[str, str]:
    with closing(PostgresStore(dsn)) as store:
        return dict(require_durability(store, accept_data_loss=accept))


def test_a_durable_server_is_taken_and_a_session_that_does_not_wait_for_the_disk_is_not(
    make_postgres: Callable[[], EmbeddedPostgres],
) -> None:
    dsn = make_postgres().start().dsn
    assert asked(dsn) == DURABLE
    hasty = make_conninfo(dsn, options="-c synchronous_commit=off")
    with pytest.raises(Misconfigured, match=r"\(synchronous_commit = off\).*accept_data_loss"):
        asked(hasty)
    with psycopg.connect(dsn, autocommit=True) as owner:
        owner.execute("ALTER DATABASE orderwright SET synchronous_commit = off")
    with pytest.raises(Misconfigured, match="synchronous_commit = off"):
        asked(dsn)
    assert asked(dsn, accept=True) == {**DURABLE, "synchronous_commit": "off"}


def test_a_pooler_in_between_changes_nothing(pooled: str) -> None:
    with pytest.raises(Misconfigured, match="fsync = off"):
        asked(pooled)


@pytest.mark.parametrize(("value", "level"), [("on", "info"), ("off", "warning")])
def test_what_a_role_works_with_is_said_once(value: str, level: str) -> None:
    with capture_logs() as said:
        tell({**DURABLE, "fsync": value})
    [line] = said
    assert (line["log_level"], line["found"].split(", ")[0]) == (level, f"fsync={value}")


@pytest.mark.parametrize("arguments", [["worker"], ["intake"], ["submit", "-"]], ids=lambda words: str(words[0]))
def test_no_door_and_no_worker_opens_on_a_server_without_fsync(program: Program, arguments: list[str]) -> None:
    ended = program.call(*arguments, stdin=order_line(1), ORDERWRIGHT_ACCEPT_DATA_LOSS="false")
    assert ended.code == 3
    assert "fsync = off" in ended.err
    assert program.call("work", "list", "--json").json() == []


def test_an_intake_that_may_lose_orders_says_so_once(program: Program) -> None:
    with program.running("intake") as intake:
        intake.await_word("may lose accepted orders")
        assert intake.end().err.count("may lose accepted orders") == 1
