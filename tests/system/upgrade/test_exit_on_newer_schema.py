"""Verify that running processes exit when a newer release migrates the database."""

from contextlib import ExitStack
from pathlib import Path

import psycopg

from tests.kit.program import Program
from tests.kit.servers.simulator import Simulator


def test_lease_owners_exit_with_an_upgrade_message(database: str, simulator: Simulator, tmp_path: Path) -> None:
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_GATEWAY_URL": simulator.url})
    with ExitStack() as stack:
        roles = [stack.enter_context(program.running(role)) for role in ("worker", "relay", "projector")]
        for role, log_message in zip(roles, ("registered", "lease taken", "lease taken"), strict=True):
            role.await_output(log_message)
        with psycopg.connect(database) as connection:
            connection.execute("SELECT end_older_processes()")
        assert [role.process.wait(30) for role in roles] == [3, 3, 3]
        assert all(role.has_output("now belongs to a newer release: upgrade Orderwright") for role in roles)
