"""`docs/how-to/submit-from-python.md` is true: its examples run as one program, and each error of its table is met where the table says."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path

import psycopg
import pytest

import orderwright
from orderwright import OrderProducer, OrderwrightError, Transient
from tests.corpus import document
from tests.docs.page import Page
from tests.docs.reader import reader
from tests.servers.ports import lasting_port

PAGE = Page("docs/how-to/submit-from-python.md")


@pytest.fixture(autouse=True)
def _shop(tmp_path: Path, database: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DATABASE_URL", database)


def placed(dsn: str) -> list[str]:
    with psycopg.connect(dsn) as connection:
        rows = connection.execute("SELECT stream FROM events WHERE type = 'OrderPlaced' ORDER BY position").fetchall()
    return [stream.removeprefix("order-") for (stream,) in rows]


def test_the_examples_run_as_one_program(database: str, capsys: pytest.CaptureFixture[str]) -> None:
    names: dict[str, Callable[[OrderProducer, bytes], bool]] = {}
    exec("\n".join(PAGE.blocks("python")), names)
    known, new, refused = capsys.readouterr().out.splitlines()
    assert known == "SHOP-1 was accepted before, with the same content"
    assert new == "SHOP-2 is new and stored"
    assert refused.startswith("SHOP-3 is not stored: currency must")
    with OrderProducer.connect() as producer:
        assert names["place"](producer, document(order_id="SHOP-4"))
    assert placed(database) == ["SHOP-1", "SHOP-2", "SHOP-4"]


def test_many_orders_are_submitted_as_their_outcomes_are_read(database: str) -> None:
    with OrderProducer.connect() as producer:
        outcomes = producer.submit_many(document(order_id=f"P-{number}") for number in range(150))
        assert placed(database) == []
        next(outcomes)
        assert len(placed(database)) == 100


def submit(url: str | None = None, **changes: object) -> None:
    with OrderProducer.connect(url) as producer:
        producer.submit(document(**changes))


def submit_to_a_closed_intake(folder: Path, database: str) -> None:
    with reader(folder, database) as someone:
        someone.type("orderwright settings set intake_open=false --reason stocktaking")
        submit()


MET: Mapping[str, Callable[[Path, str], None]] = {
    "Refusal": lambda *_: submit(total=1),
    "IntakeClosed": submit_to_a_closed_intake,
    "StoreUnavailable": lambda *_: submit(f"postgresql://shop@127.0.0.1:{lasting_port()}/shop"),
    "BrokerUnavailable": lambda *_: submit(f"amqp://shop@127.0.0.1:{lasting_port()}//"),
    "OutcomeUnknown": lambda *_: submit("pgmq://"),
    "Misconfigured": lambda *_: submit("nonsense"),
}


def test_the_table_has_every_error_that_the_package_offers() -> None:
    told = set(re.findall(r"^\| `([A-Z]\w+)` \|", PAGE.text, re.MULTILINE))
    offered = {name for name in orderwright.__all__ if isinstance(getattr(orderwright, name), type)}
    errors = {name for name in offered if issubclass(getattr(orderwright, name), OrderwrightError)}
    assert told == set(MET) == errors - {"OrderwrightError", "Transient", "CommandRefused"}  # the last is `OrderDesk`'s


@pytest.mark.parametrize("name", MET)
def test_an_error_is_met_where_the_table_says(name: str, tmp_path: Path, database: str) -> None:
    error = getattr(orderwright, name)
    with pytest.raises(error) as met:
        MET[name](tmp_path, database)
    assert isinstance(met.value, Transient) == (name not in {"Refusal", "Misconfigured"})
    assert placed(database) == []
