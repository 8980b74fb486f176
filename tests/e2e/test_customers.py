"""People can be forgotten: after that nothing that was ever said of them is in the database, the queues, logs, exports and dead letters."""

import json
import subprocess
from base64 import b64encode
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest

from orderwright.infrastructure.embedded.binaries import find_binaries
from tests.e2e.program import Ended, Program, order_line
from tests.e2e.strangers import SqlStranger
from tests.servers.simulator import Simulator
from tests.waiting import await_that

pytestmark = pytest.mark.e2e

ADA = {
    "customer_id": "shop-4711-ada",
    "note": "ring twice at Byron's",
    "ship_to": {"name": "Augusta Lovelace", "street": "Torstraße 99b", "city": "Kleinmachnow", "country": "DE"},
}
SAID = "the lady phoned from Ockham"
PLANTED = (ADA["customer_id"], ADA["note"], *list(ADA["ship_to"].values())[:3], SAID)
"""All but the country."""


def forms(text: str) -> set[bytes]:
    """As dumps and queues may hold it."""
    data = text.encode()
    encoded = {b64encode(b"\0" * shift + data)[4 if shift else 0 : -4] for shift in range(3)}
    return {data, json.dumps(text)[1:-1].encode(), data.hex().encode(), *encoded}


def traces(data: bytes) -> list[str]:
    """Which of the planted texts are in there, in whatever form."""
    return [text for text in PLANTED if any(form in data for form in forms(text))]


def dump(dsn: str) -> bytes:
    return subprocess.run([find_binaries().folder / "pg_dump", dsn], capture_output=True, check=True).stdout


def closed(program: Program) -> int:
    return len(program.call("orders", "list", "--stage", "closed", "--json").json())


def forget(program: Program) -> Ended:
    return program.call("customers", "forget", ADA["customer_id"], "--reason", "asked for it", "--yes")


def test_a_customer_is_forgotten_and_everything_still_adds_up(
    program: Program, simulator: Simulator, tmp_path: Path, database: str
) -> None:
    program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    (tmp_path / "o.jsonl").write_bytes(order_line(1, **ADA) + b"\n" + order_line(2))
    program.call("submit", "o.jsonl")
    program.call("orders", "hold", "A-1", "--note", SAID)
    calls = (["worker", "--gateway-url", simulator.url], ["projector"], ["keeper"], ["intake"])
    with ExitStack() as stack:
        roles = [stack.enter_context(program.running(*call)) for call in calls]
        _refuse_two(program, database)
        await_that(lambda: closed(program) == 1)
        refused = forget(program)
        assert (refused.code, "order A-1 is open" in refused.err) == (3, True), refused.err
        program.call("orders", "release", "A-1", "--note", SAID)
        await_that(lambda: closed(program) == 2)
        known = program.call("customers", "export", ADA["customer_id"]).out
        assert not [text for text in PLANTED if text not in known]
        done = forget(program)
        assert "1 orders and 1 dead letters" in done.err, done.err
        assert "no personal data found" in forget(program).err
        exported = program.call("customers", "export", "C-1").out + program.call("dlq", "export", "state=any").out
        for role in roles:
            role.end()
    logs = b"".join(role.log.read_bytes() for role in roles)
    listed = (tmp_path / ".orderwright" / "forgotten.jsonl").read_bytes()
    assert traces(dump(database) + exported.encode() + logs + listed) == []
    assert "already_known  2" in program.call("submit", "o.jsonl").out
    _adds_up(program, simulator)


def _refuse_two(program: Program, database: str) -> None:
    """Two messages with a wrong total, one of them about Ada."""
    with psycopg.connect(database, autocommit=True) as connection:
        SqlStranger(connection).send(order_line(3, total=1, **ADA))
        SqlStranger(connection).send(order_line(4, total=1))
    await_that(lambda: len(program.call("dlq", "list", "--json").json()) == 2)


def _adds_up(program: Program, simulator: Simulator) -> None:
    assert program.call("replay", "--verify").code == 0
    assert program.call("reconcile", "--gateway-url", simulator.url).code == 0
    doctor = program.call("doctor", "--verify-all", "--json", "--gateway-url", simulator.url).json()
    unsafe = {"fsync", "synchronous_commit", "full_page_writes"}  # a server for tests
    assert [one for one in doctor if one["state"] == "fail" and one["check"] not in unsafe] == []
