"""Orders from strangers through the broker: each gets its answer or becomes a dead letter, whoever dies in between."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import amqp
import psycopg
import pytest

from orderwright.application.ports.dead_letters import DeadLetterRecord
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.corpus import REFUSED
from tests.e2e.program import Program, order_line
from tests.e2e.strangers import INTAKE, Answer, Stranger, amqp_connection, amqp_stranger, sql_stranger
from tests.infrastructure.postgres.stores import letters_of
from tests.waiting import await_that

pytestmark = pytest.mark.e2e

PATIENCE_S = 90.0
BODY_LIMIT = 2_621_440
KEPT = 65_536
LETTERS = "SELECT id FROM dead_letters WHERE kind = 'message' ORDER BY id"
PLACED = "SELECT stream FROM events WHERE type = 'OrderPlaced'"
SLOW_ANSWERS = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "before_reply:sleep(5)"}
STUCK = """SELECT pid FROM pg_stat_activity
WHERE datname = current_database() AND wait_event_type = 'Lock' AND pid <> pg_backend_pid()"""
UNDO = f"SELECT pg_terminate_backend(pid) FROM ({STUCK}) stuck"


@dataclass(frozen=True, slots=True, kw_only=True)
class Site:
    """The program, a stranger at its door, and a look into its books."""

    program: Program
    stranger: Stranger
    dsn: str
    books: psycopg.Connection[tuple[Any, ...]]

    def ask(self, query: str) -> list[tuple[Any, ...]]:
        return self.books.execute(query.encode()).fetchall()

    def placed(self) -> Counter[str]:
        return Counter(stream.removeprefix("order-") for (stream,) in self.ask(PLACED))

    def answers(self, count: int) -> list[Answer]:
        heard: list[Answer] = []

        def enough() -> bool:
            heard.extend(self.stranger.hear())
            return len(heard) >= count

        await_that(enough, within_s=PATIENCE_S)
        return heard

    def letters(self, count: int) -> list[DeadLetterRecord]:
        """Opened."""
        await_that(lambda: len(self.ask(LETTERS)) >= count, within_s=PATIENCE_S)
        store = PostgresStore(self.dsn)
        try:
            return list(letters_of(store).get([letter_id for (letter_id,) in self.ask(LETTERS)]))
        finally:
            store.close()

    def has_queue(self) -> bool:
        """The roles declare it when they start."""
        try:
            self.stranger.waiting()
        except (psycopg.errors.UndefinedTable, amqp.NotFound):
            return False
        return True

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Nobody can write events meanwhile."""
        with psycopg.connect(self.dsn) as connection:
            connection.execute("LOCK TABLE events IN SHARE MODE")
            yield


@pytest.fixture(params=["pgmq", "rabbitmq"])
def amqp_url(request: pytest.FixtureRequest) -> str | None:
    return request.getfixturevalue("rabbitmq") if request.param == "rabbitmq" else None


@pytest.fixture
def site(amqp_url: str | None, tmp_path: Path, database: str) -> Iterator[Site]:
    """With a keeper at work; its queues are new."""
    if amqp_url:
        with amqp_connection(amqp_url) as connection:
            for queue in (INTAKE, "ow_dead"):
                connection.channel().queue_delete(queue)
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": amqp_url or "pgmq://"})
    stranger = amqp_stranger(amqp_url) if amqp_url else sql_stranger(database)
    with program.running("keeper") as keeper, stranger as known, psycopg.connect(database, autocommit=True) as books:
        site = Site(program=program, stranger=known, dsn=database, books=books)
        await_that(site.has_queue, within_s=PATIENCE_S)
        yield site
        assert keeper.end().code == 0


def statuses(answers: list[Answer]) -> dict[str, list[str]]:
    return {label: [one["status"] for one in outcomes] for label, outcomes in answers}


def test_a_stranger_hears_what_became_of_each_order(site: Site) -> None:
    with site.program.running("intake") as intake:
        site.stranger.send(order_line(1), "first")
        assert statuses(site.answers(1)) == {"first": ["accepted"]}
        site.stranger.send(order_line(1), "again")
        site.stranger.send(order_line(1, note="other"), "changed")
        site.stranger.send(b"\n".join([order_line(2), order_line(3, total=1), b"{"]), "three")
        answers = dict(site.answers(3))
        assert statuses(list(answers.items())) == {
            "again": ["already_known"],
            "changed": ["refused"],
            "three": ["accepted", "refused", "refused"],
        }
        assert answers["three"][1]["errors"][0]["field"] == "total"
        assert "different content" in answers["changed"][0]["errors"][0]["reason"]
        assert intake.end().code == 0
    assert site.placed() == {"A-1": 1, "A-2": 1}
    assert site.ask(LETTERS) == []


def test_the_largest_order_comes_through_and_so_does_one_with_a_key_of_its_shop(site: Site) -> None:
    lines = [{"sku": f"ART/{number}", "name": "x" * 170, "quantity": 1, "amount": 1} for number in range(10_000)]
    largest = order_line(1, lines=lines, total=10_000).ljust(BODY_LIMIT)
    assert len(largest) == BODY_LIMIT
    with site.program.running("intake") as intake:
        site.stranger.send(largest, "largest")
        site.stranger.send(order_line(2, order_id="#2047"), "named")
        told = {label: [(one["order_id"], one["status"]) for one in outcomes] for label, outcomes in site.answers(2)}
        assert intake.end().code == 0
    assert told == {"largest": [("A-1", "accepted")], "named": [("#2047", "accepted")]}


def test_other_languages_call_the_same_order_something_else(site: Site) -> None:
    kinds = [None, "application/json; charset=utf-8", "text/plain", "application/octet-stream"]
    with site.program.running("intake") as intake:
        for number, kind in enumerate(kinds):
            site.stranger.send(order_line(number), str(kind), content_type=kind)
        assert statuses(site.answers(4)) == {str(kind): ["accepted"] for kind in kinds}
        assert intake.end().code == 0
    assert site.ask(LETTERS) == []


def test_every_hostile_order_is_answered_or_kept_and_none_is_taken(site: Site) -> None:
    unread = [case for case in REFUSED if not case.raw or len(case.raw) > BODY_LIMIT]
    with site.program.running("intake") as intake:
        for place, case in enumerate(REFUSED):
            site.stranger.send(case.raw, str(place))
        answers = site.answers(len(REFUSED) - len(unread))
        letters = site.letters(len(unread))
        site.stranger.send(order_line(1), "good")

        def is_told() -> bool:
            answers.extend(site.stranger.hear())
            return "good" in statuses(answers)

        await_that(is_told, within_s=PATIENCE_S)
        assert intake.end().code == 0
    said_of = statuses(answers)
    assert said_of.pop("good") == ["accepted"]
    told = {REFUSED[int(label)].id: said for label, said in said_of.items()}
    assert {name: said for name, said in told.items() if set(said) != {"refused"}} == {}
    assert told.keys() >= {case.id for case in REFUSED} - {case.id for case in unread}
    assert all(len(letter.body or b"") <= KEPT for letter in letters)
    assert site.placed() == {"A-1": 1}


def test_what_cannot_be_read_is_kept_with_its_reason_and_its_bytes(site: Site) -> None:
    bodies = [b"<order/>", b"\xff\0", b"[" * 200_000, order_line(1, total=1)]
    with site.program.running("intake") as intake:
        for body in bodies:
            site.stranger.send(body, content_type="text/xml" if body == bodies[0] else "application/json")
        letters = {letter.body: letter for letter in site.letters(len(bodies))}
        assert intake.end().code == 0
    assert letters.keys() == {body[:KEPT] for body in bodies}
    assert "JSON" in letters[bodies[0]].reason
    assert "text/xml" in letters[bodies[0]].headers["ow-content-type"]
    assert "total" in letters[bodies[3]].reason
    assert {letter.origin for letter in letters.values()} == {INTAKE}
    assert {letter.headers["ow-size"] for letter in letters.values()} == {len(body) for body in bodies}
    assert site.placed() == {}
    await_that(lambda: site.stranger.waiting() == 0)


def test_a_refused_order_among_a_hundred_is_kept_alone_and_whole(site: Site) -> None:
    orders = [order_line(number, note="x" * 900) for number in range(100)]
    orders[90] = order_line(90, note="x" * 900, total=1)
    with site.program.running("intake") as intake:
        site.stranger.send(b"\n".join(orders))
        [letter] = site.letters(1)
        assert intake.end().code == 0
    assert (letter.body, letter.reason.partition(":")[0]) == (orders[90], "total")
    assert len(site.placed()) == 99


def test_whoever_asked_is_answered_though_the_intake_is_killed(site: Site) -> None:
    """The first one dies with answers that are written and not sent. On PGMQ, what it had in hand comes again after half a minute."""
    send(site.stranger, range(1000))
    heard: list[Answer] = []

    def has(count: int) -> bool:
        heard.extend(site.stranger.hear())
        return len({label for label, _ in heard}) >= count

    with site.program.running("intake", **SLOW_ANSWERS) as intake:
        await_that(lambda: len(site.placed()) > 50, within_s=PATIENCE_S)
        intake.process.kill()
        intake.process.wait(PATIENCE_S)
    with site.program.running("intake") as last:
        await_that(lambda: has(1000), within_s=PATIENCE_S)
        await_that(lambda: site.stranger.waiting() == 0, within_s=PATIENCE_S)
        assert last.end().code == 0
    assert {outcomes[0]["status"] for _, outcomes in heard} <= {"accepted", "already_known"}
    assert set(site.placed().values()) == {1}
    assert len(site.placed()) == 1000


def test_an_intake_that_is_killed_in_the_midst_of_orders_takes_each_of_them_once(site: Site) -> None:
    """On PGMQ, what the killed one had in hand comes again after half a minute."""
    kill_while_it_writes(site, range(500), is_undone=True)
    assert site.placed() == {}
    kill_while_it_writes(site, range(500, 1000), is_undone=False)
    with site.program.running("intake") as third:
        await_that(lambda: len(site.placed()) == 1000 and site.stranger.waiting() == 0, within_s=PATIENCE_S)
        assert third.end().code == 0
    assert set(site.placed().values()) == {1}
    heard = site.stranger.hear()
    accepted = Counter(label for label, outcomes in heard if outcomes[0]["status"] == "accepted")
    assert {outcomes[0]["status"] for _, outcomes in heard} <= {"accepted", "already_known"}
    assert set(accepted.values()) == {1}
    with site.program.running("intake") as fourth:
        send(site.stranger, range(1000))
        again = site.answers(1000)
        assert fourth.end().code == 0
    assert statuses(again) == {str(number): ["already_known"] for number in range(1000)}
    assert set(site.placed().values()) == {1}


def kill_while_it_writes(site: Site, numbers: range, *, is_undone: bool) -> None:
    """The server may finish what the dead one had asked for, without anybody to hear of it; or not."""
    with site.program.running("intake") as intake, site.locked():
        send(site.stranger, numbers)
        await_that(lambda: bool(site.ask(STUCK)), within_s=PATIENCE_S)
        intake.process.kill()
        intake.process.wait(PATIENCE_S)
        if is_undone:
            site.ask(UNDO)
            await_that(lambda: not site.ask(STUCK), within_s=PATIENCE_S)


def send(stranger: Stranger, numbers: range) -> None:
    for number in numbers:
        stranger.send(order_line(number), str(number))
