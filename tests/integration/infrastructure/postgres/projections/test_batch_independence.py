"""A pure projection has the same rows live, replayed, resumed and in memory, wherever its batches end.

The tests compare `repr`, because `==` ignores the order of keys, a decimal's scale, a time zone and a number's type.
"""

import random
import struct
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal, localcontext
from enum import StrEnum
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from orderwright import Projection, Table, events, handles
from orderwright.events import Envelope
from orderwright.infrastructure.postgres.projections import PostgresRebuild, bulk_load, verify
from orderwright.infrastructure.postgres.projections.session import connect
from orderwright.infrastructure.postgres.projections.versions import install
from orderwright.testing import make_event, project
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import store_events
from tests.kit.postgres.projections import catch_up, execute


class Size(StrEnum):
    SMALL = "small"


class SafeString(str):
    __slots__ = ()

    def __str__(self):
        return self


class Timestamp(datetime):
    pass


AMBIGUOUS = datetime(2026, 10, 25, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))
SKUS = ["CUP", "TEAPOT", "MUG", "SAUCER"]
SCALARS = {
    "text": [*SKUS, "", "NULL", "zz", "é", "\N{TEAPOT}", 'a "b" \\u0000 %s {,}\n', Size.SMALL, SafeString("CUP")],
    "bigint": [0, 1, -1, 2**53 + 1, -(2**54)],
    "integer": [0, 1, -1, 2**20],
    "numeric": [1, 10**30, *map(Decimal, ["1.0", "1.00", "-1.0", "1E+2", "-0.0", "0E+3", "1E-30", "NaN", "-Inf"])],
    "double precision": [1, 0.0, -0.0, 0.1 + 0.2, 5e-324, 1e15, 1e16, 1.2345678901234567e18, 1e308, float("nan")],
    "boolean": [True, False],
    "date": [date.min, date(2026, 3, 1), date.max],
    "timestamptz": [
        AMBIGUOUS,
        AMBIGUOUS.replace(fold=1),
        AMBIGUOUS.astimezone(UTC).replace(fold=1),
        Timestamp(1800, 1, 1, microsecond=1, tzinfo=UTC),
        datetime.min.replace(tzinfo=UTC),
        datetime.max.replace(tzinfo=UTC),
    ],
}
JSON_LEAVES = [None, True, 2**64 - 1, -(2**63), Decimal("1.50"), AMBIGUOUS, timedelta(1), UUID(int=1), b"x", Size.SMALL]
COLUMNS = {f"c{number}": kind for number, kind in enumerate([*SCALARS, "text[]", "jsonb"])}
NUMBERS = [column for column, kind in COLUMNS.items() if kind in {"bigint", "integer", "numeric", "double precision"}]
OBSERVATIONS = Table("observations", {"event": "integer", "step": "integer", "seen": "text"}, key=["event", "step"])


def random_value(rng, kind):
    if kind == "jsonb":
        return random_json(rng, depth=3)
    if kind == "text[]":
        return rng.choice([list, tuple])(rng.choices(SCALARS["text"], k=rng.randrange(3)))
    if kind == "double precision" and rng.random() < 0.3:
        return struct.unpack("d", rng.randbytes(8))[0]
    if kind == "numeric" and rng.random() < 0.3:
        return Decimal(f"{rng.randint(-(10**12), 10**12)}E{rng.randint(-30, 30)}")
    return rng.choice(SCALARS[kind])


def random_json(rng, *, depth):
    texts = list(map("".join, SCALARS["text"]))
    match rng.randrange(6 if depth else 3):
        case 0:
            return rng.choice(JSON_LEAVES + texts)
        case 1:
            return random_value(rng, "double precision")
        case 2:
            return rng.choice([{"b", "a"}, {1, "a"}, events.Money(amount=1, currency="EUR")])
        case 3:
            return [random_json(rng, depth=depth - 1) for _ in range(rng.randrange(3))]
        case _:
            return {key: random_json(rng, depth=depth - 1) for key in rng.sample([*texts, 1, "1"], rng.randrange(5))}


def clear_recursively(value):
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            clear_recursively(item)
        value.clear()


def random_change(rng, batch, table, key):
    operation = rng.choice(["upsert", "upsert", "update", "increment", "delete"])
    candidates = {"increment": NUMBERS, "delete": []}.get(operation, COLUMNS)
    values = {name: random_value(rng, COLUMNS[name]) for name in candidates if name in table.columns}
    values = {name: value for name, value in values.items() if rng.random() < 0.7}
    if values and operation != "increment":
        values[rng.choice(list(values))] = None
    getattr(batch, operation)(table, **key, **values)
    clear_recursively(values)


def random_projection(rng):
    """Return a projection whose handler derives its operations from the event, and records what `get` returns."""
    keys = [{"id": kind} for kind in SCALARS] + [{"sku": "text"}, {"id": rng.choice(list(SCALARS)), "sku": "text"}]
    tables = [Table(f"t{number}", COLUMNS | key, key=list(key)) for number, key in enumerate(keys)]
    tables.append(Table("only_key", {"id": "numeric"}, key=["id"]))
    read_shares = {table: rng.choice([0, 0.1, 0.5]) for table in tables}
    seed = rng.random()

    @handles(events.StockReceived)
    def received(self, envelope, batch):
        rng = random.Random(f"{seed} {envelope.event.quantity}")
        for step in range(rng.randrange(60)):
            table = rng.choice(tables)
            key = {name: rng.choice(SCALARS[table.columns[name]]) for name in table.key}
            if "sku" in key and rng.random() < 0.8:
                key["sku"] = envelope.sku
            if rng.random() >= read_shares[table]:
                random_change(rng, batch, table, key)
                continue
            with localcontext(prec=3):
                row = batch.get(table, **key)
            seen = repr(row and [(name, type(value), value) for name, value in row.items()])
            batch.upsert(OBSERVATIONS, event=envelope.event.quantity, step=step, seen=seen)
            if row and rng.random() < 0.3:
                batch.upsert(table, **row)
            clear_recursively(row)

    attributes = {table.name: table for table in [OBSERVATIONS, *tables]}
    return type("Generated", (Projection,), {"name": "generated", "received": received, **attributes})


def store_receipts(dsn, skus):
    envelopes = [
        Envelope(number, AMBIGUOUS, make_event(events.StockReceived, quantity=number), warehouse="MAIN", sku=sku)
        for number, sku in enumerate(skus, start=1)
    ]
    store_events(dsn, [(f"stock-MAIN+{envelope.sku}", envelope.event) for envelope in envelopes])
    return envelopes


def assert_rows(dsn, model, expected):
    with connect(dsn, application="test") as connection:
        for table in model.tables:
            order = ", ".join(f'{name} COLLATE "C"' if table.columns[name] == "text" else name for name in table.key)
            rows = connection.execute(f"SELECT * FROM {table.name} ORDER BY {order}").fetchall()
            for row, expected_row in zip(rows, expected[table.name], strict=True):
                assert repr(row) == repr(tuple(expected_row.values())), table.name


def replay_model(dsn, model, **options):
    (outcome,) = replay(PostgresRebuild(dsn, [model()], **options))
    assert not outcome.reason, outcome.traceback
    return outcome


@pytest.mark.parametrize("case", [*range(3), *(pytest.param(case, marks=pytest.mark.night) for case in range(3, 18))])
def test_random_handlers_give_the_same_rows_live_replayed_resumed_and_in_memory(database, monkeypatch, case):
    rng = random.Random(f"{random.random()} {case}")
    ((name,),) = execute(database, "SELECT current_database()")
    zone = ["UTC", "Europe/Berlin", "America/St_Johns"][case % 3]
    execute(database, f"""ALTER DATABASE "{name}" SET TimeZone = '{zone}'""")
    execute(database, f'ALTER DATABASE "{name}" SET extra_float_digits = {case % 2}')
    model = random_projection(rng)
    install(database, model())
    expected = project(model, store_receipts(database, rng.choices(SKUS, k=60)))

    catch_up(database, models=[model()], page=rng.randint(1, 5))
    assert_rows(database, model, expected)
    assert verify(database, [model()]) == []

    replay_model(database, model, page=rng.randint(1, 80))
    assert_rows(database, model, expected)

    monkeypatch.setattr(bulk_load, "BUFFER_ROWS", rng.randint(1, 150))
    with PostgresRebuild(database, [model()], page=rng.randint(1, 10)) as interrupted:
        for _ in range(rng.randint(1, 5)):
            interrupted.fill()
    assert 0 < replay_model(database, model, page=rng.randint(1, 20), resume="required").resumed_from < 60
    assert_rows(database, model, expected)


def test_a_result_that_depends_on_the_order_of_json_keys_is_the_same_after_a_replay(database):
    class MostReceived(Projection):
        name = "most_received"
        table = Table("most_received", {"id": "integer", "counts": "jsonb", "sku": "text"}, key=["id"])

        @handles(events.StockReceived)
        def received(self, envelope, batch):
            batch.upsert(self.table, id=1)
            counts = batch.get(self.table, id=1)["counts"] or {}
            counts[envelope.sku] = counts.get(envelope.sku, 0) + 1
            batch.upsert(self.table, id=1, counts=counts, sku=max(counts, key=counts.get))

    expected = {"most_received": [{"id": 1, "counts": {"CUP": 2, "TEAPOT": 2}, "sku": "CUP"}]}
    install(database, MostReceived())
    envelopes = store_receipts(database, ["TEAPOT", "CUP"] * 2)
    catch_up(database, models=[MostReceived()], page=1)
    assert_rows(database, MostReceived, expected)
    replay_model(database, MostReceived)
    assert_rows(database, MostReceived, expected)
    assert project(MostReceived, envelopes) == expected


@pytest.mark.parametrize(
    ("kind", "operation", "values"),
    [
        ("integer", "increment", [2**31 - 1, 1, -1]),
        ("text", "upsert", ["a", "\0", "b"]),
        ("text[]", "upsert", [[], ["\ud800"], []]),
        ("numeric", "upsert", [Decimal("1E+131071"), Decimal("1E+131072"), 1]),
        ("numeric", "upsert", [Decimal("1E-16383"), Decimal("1E-16384"), 1]),
        ("jsonb", "upsert", [2**64 - 1, 2**64, 1]),
        ("jsonb", "upsert", [{}, {"\0": 1}, {}]),
    ],
)
def test_an_unstorable_value_stops_at_its_event_even_if_the_next_event_replaces_it(database, kind, operation, values):
    class Unstorable(Projection):
        name = "unstorable"
        table = Table("unstorable", {"id": "integer", "value": kind}, key=["id"])

        @handles(events.StockReceived)
        def received(self, envelope, batch):
            getattr(batch, operation)(self.table, id=1, value=values[envelope.event.quantity - 1])

    envelopes = store_receipts(database, ["CUP"] * 3)
    for page in (1, 3):
        (outcome,) = replay(PostgresRebuild(database, [Unstorable()], page=page, resume="never"))
        assert (outcome.position, bool(outcome.reason)) == (1, True)
    with pytest.raises(TypeError, match=r"unstorable\.value"):
        project(Unstorable, envelopes)
