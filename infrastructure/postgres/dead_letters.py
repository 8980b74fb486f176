"""Dead letters on Postgres. Runs get theirs from `change_work`, in the transaction that gave them up; messages from the keeper.

Anybody may be in a message that nobody could take, so its body and labels are sealed with a key of its own; what earlier releases kept in plain text
is read as it is. A filter becomes a WHERE clause of fixed fragments: the fields are looked up in a table, the values are parameters. Lists never touch
the bodies, which PostgreSQL stores apart from the rows.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

import orjson
from psycopg.sql import SQL, Composed
from psycopg.types.json import Jsonb

from orderwright.application.ports.dead_letters import (
    BODY_LIMIT,
    DeadLetterRecord,
    DeadLetterState,
    Filter,
    Group,
    Message,
    Note,
    Term,
)
from orderwright.application.ports.encryption import SEALED
from orderwright.application.ports.store import AppendRequest, AppendResult, Holder, RecordedEvent
from orderwright.domain.personal import CustomerIdentity, Sealed
from orderwright.domain.process.runs import RunKey, Step
from orderwright.infrastructure.encryption.key_store import ERASED, EnvelopeKeyStore
from orderwright.infrastructure.encryption.person_key import PersonKey
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.person_keys import NotAllowed
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.store import PostgresStore, PostgresTransaction

_SQL = load("letters")
_COLUMN = {
    "id": SQL("d.id"),
    "kind": SQL("d.kind"),
    "state": SQL("d.state"),
    "step": SQL("d.step"),
    "order": SQL("d.order_id"),
    "reason": SQL("d.reason"),
    "cause": SQL("d.cause"),
    "group": SQL("d.cause_hash"),
    "queue": SQL("d.origin"),
}
_WITHIN = "strpos(lower({}), lower(v)) > 0"
_WITHIN_KEY = "lower({}) ~ ('^([^%%]|%%..)*' || replace(lower(v), '.', '[.]'))"
"""Of a key's inner form, and never in the midst of an encoded character."""
Keys = Mapping[str, PersonKey | None]
_TIME = {"since": SQL("d.died_at >= %s"), "until": SQL("d.died_at < %s")}


class PlainNote(NamedTuple):
    """`order_id` for the letter of a run, `owner` for that of a message."""

    letter_id: int
    order_id: str | None
    owner: str | None
    reason: str


class PostgresDeadLetters:
    """`application.ports.dead_letters.Letters`. Without a `safe` nothing is sealed: for trials that hold no real people."""

    def __init__(self, store: PostgresStore, safe: EnvelopeKeyStore | None = None) -> None:
        self._store = store
        self._safe = safe

    def keep(self, message: Message) -> int:
        """See `application.ports.dead_letters.Letters.keep`."""
        origin = message.origin[:100]
        key = _key_of(self._safe, origin, message.message_id, message.sha256)
        arguments = {
            "reason": message.reason[:2000],
            "origin": origin,
            "message_id": message.message_id,
            "size": message.size,
            "sha256": message.sha256,
            "copy_id": message.copy_id,
            **_closed(key, message.body[:BODY_LIMIT], message.headers),
        }
        with self._connection() as connection:
            return int(_one(connection, "keep", arguments)[0])

    def page(
        self, wanted: Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[DeadLetterRecord]:
        """See `application.ports.dead_letters.Letters.page`."""
        down = newest and after
        border = SQL("d.id < %s") if down else SQL("d.id > %s")
        order = SQL("ORDER BY d.id DESC LIMIT %s") if newest else SQL("ORDER BY d.id LIMIT %s")
        where, arguments = _where(wanted)
        statement = SQL(" ").join([_fragment("columns"), where, SQL("AND"), border, order])
        with self._connection() as connection:
            rows = connection.execute(statement, [*arguments, after, limit]).fetchall()
        try:
            return _letters(self._safe, rows)
        except NotAllowed:  # who may not use the keys sees the list without what was said
            return [_letter(row, None) for row in rows]

    def count(self, wanted: Filter) -> int:
        """See `application.ports.dead_letters.Letters.count`."""
        where, arguments = _where(wanted)
        with self._connection() as connection:
            row = connection.execute(SQL("SELECT count(*) FROM dead_letters d {}").format(where), arguments).fetchone()
        return int(row[0]) if row else 0

    def groups(self, wanted: Filter, *, limit: int = 100) -> Sequence[Group]:
        """See `application.ports.dead_letters.Letters.groups`."""
        where, arguments = _where(wanted)
        tail = SQL("GROUP BY d.cause_hash ORDER BY count(*) DESC, d.cause_hash LIMIT %s")
        largest = SQL("({}) AS g").format(SQL(" ").join([_fragment("groups"), where, tail]))
        with_newest = SQL("JOIN dead_letters l ON l.id = g.newest ORDER BY g.letters DESC, g.cause_hash")
        statement = SQL(" ").join([_fragment("of_groups"), largest, with_newest])
        with self._connection() as connection:
            return [_group(row) for row in connection.execute(statement, [*arguments, limit])]

    def get(self, ids: Sequence[int]) -> Sequence[DeadLetterRecord]:
        """See `application.ports.dead_letters.Letters.get`."""
        with self._connection() as connection:
            rows = connection.execute(_SQL["whole"], {"ids": list(ids)}).fetchall()
        return _letters(self._safe, rows)

    def erase(self, ids: Sequence[int]) -> None:
        """Take away what these messages said. Whoever destroys their keys takes it out of backups as well."""
        with self._store.transaction() as transaction:
            transaction.connection.execute(_SQL["erase"], {"ids": list(ids)})

    def seal_messages(self, limit: int) -> int:
        """Close some that earlier releases kept in plain text; how many."""
        with self._connection() as connection:
            ids = [row[0] for row in connection.execute(_SQL["plain_messages"], {"limit": limit})]
        for letter in self.get(ids):
            key = _key_of(self._safe, letter.origin, letter.message_id, letter.sha256)
            with self._connection() as connection:
                connection.execute(_SQL["seal"], {"id": letter.id, **_closed(key, letter.body or b"", letter.headers)})
        return len(ids)

    def plain_notes(self, *, after: int, limit: int) -> list[PlainNote]:
        """What was said about decisions and is in plain text."""
        with self._connection() as connection:
            rows = connection.execute(_SQL["plain_notes"], {"after": after, "limit": limit}).fetchall()
        return [PlainNote(*row) for row in rows]

    def seal_notes(self, notes: Mapping[int, Sealed]) -> None:
        """The same, closed, by the letters' ids."""
        arguments = {
            "ids": list(notes),
            "owners": [note.owner for note in notes.values()],
            "reasons": [note.text for note in notes.values()],
        }
        with self._connection() as connection:
            connection.execute(_SQL["seal_notes"], arguments)

    def unknown_orders(self, order_ids: Sequence[str]) -> Sequence[str]:
        """Those of these orders of which no event tells."""
        with self._connection() as connection:
            return [row[0] for row in connection.execute(_SQL["unknown_orders"], {"orders": list(order_ids)})]

    @contextmanager
    def deciding(self) -> Iterator["PostgresDecision"]:
        """See `application.ports.dead_letters.Letters.deciding`."""
        with self._store.transaction() as transaction:
            yield PostgresDecision(transaction, self._safe)

    @contextmanager
    def _connection(self) -> Iterator[Connection]:
        with self._store.transaction() as transaction:
            yield transaction.connection


class PostgresDecision:
    """`application.ports.dead_letters.Decision`."""

    def __init__(self, transaction: PostgresTransaction, safe: EnvelopeKeyStore | None) -> None:
        self._transaction = transaction
        self._connection = transaction.connection
        self._safe = safe

    def lock(self, keys: Sequence[str], streams: Mapping[str, int] | None = None) -> Sequence[RecordedEvent]:
        """See `application.ports.store.Transaction.lock`."""
        return self._transaction.lock(keys, streams)

    def read(self, streams: Mapping[str, int]) -> Sequence[RecordedEvent]:
        """See `application.ports.store.Transaction.read`."""
        return self._transaction.read(streams)

    def append(self, units: Sequence[AppendRequest], *, holder: Holder | None = None) -> Sequence[AppendResult]:
        """See `application.ports.store.Transaction.append`."""
        return self._transaction.append(units, holder=holder)

    def take(self, ids: Sequence[int]) -> Mapping[int, DeadLetterRecord]:
        """See `application.ports.dead_letters.Decision.take`."""
        rows = self._connection.execute(_SQL["take"], {"ids": list(ids)}).fetchall()
        return {letter.id: letter for letter in _letters(self._safe, rows)}

    def note(self, notes: Sequence[Note]) -> None:
        """See `application.ports.dead_letters.Decision.note`."""
        arguments = {
            "ids": [note.letter_id for note in notes],
            "states": [note.state.value for note in notes],
            "by": [note.by for note in notes],
            **_said(notes),
        }
        self._connection.execute(_SQL["note"], arguments)

    def copy(self, original: DeadLetterRecord, body: bytes, sha256: str, note: Note) -> int:
        """See `application.ports.dead_letters.Decision.copy`."""
        message_id = f"letter-{original.id}-{sha256[:8]}"
        key = _key_of(self._safe, original.origin, message_id, sha256)
        [owner], [reason] = _said([note]).values()
        arguments = {"original": original.id, "message_id": message_id, "size": len(body), "sha256": sha256}
        arguments |= {"by": note.by, "noted_owner": owner, "reason": reason, **_closed(key, body, original.headers)}
        return int(_one(self._connection, "copy", arguments)[0])


def _key_of(safe: EnvelopeKeyStore | None, origin: str, message_id: str, sha256: str) -> PersonKey | None:
    """The same for a message that is brought again."""
    return safe.keys_of([CustomerIdentity(message=f"{origin} {message_id} {sha256}")])[0] if safe else None


def _closed(key: PersonKey | None, body: bytes, headers: Mapping[str, object]) -> dict[str, Any]:
    """Body and labels as they are stored."""
    if key is None:
        return {"owner": None, "body": body, "headers": Jsonb(headers)}
    labels = b64encode(key.close(orjson.dumps(headers))).decode()
    return {"owner": key.owner, "body": key.close(body), "headers": Jsonb(labels)}


def _said(notes: Sequence[Note]) -> dict[str, list[Any]]:
    """What people said about their decisions, and whose key closes it."""
    pairs = [
        (note.reason.owner, note.reason.text) if isinstance(note.reason, Sealed) else (None, note.reason)
        for note in notes
    ]
    return {"noted_owners": [owner for owner, _ in pairs], "reasons": [text for _, text in pairs]}


def _one(connection: Connection, name: str, arguments: Mapping[str, Any]) -> tuple[Any, ...]:
    row = connection.execute(_SQL[name], arguments).fetchone()
    assert row is not None  # noqa: S101 - each of these statements returns a row
    return row


def _fragment(name: str) -> SQL:
    return SQL(_SQL[name].decode())


def _where(wanted: Filter) -> tuple[Composed, list[Any]]:
    conditions, arguments = [SQL("WHERE true")], []
    for term in wanted.terms:
        conditions.append(_condition(term))
        arguments.append(term.values[0] if term.field in _TIME else list(term.values))
    return SQL(" AND ").join(conditions), arguments


def _condition(term: Term) -> Any:  # noqa: ANN401 - SQL or Composed
    if term.field in _TIME:
        return _TIME[term.field]
    form = "coalesce({} = ANY (%s), false)"
    if term.within:
        form = f"EXISTS (SELECT FROM unnest(%s::text[]) AS v WHERE {_WITHIN_KEY if term.field == 'order' else _WITHIN})"
    return SQL(f"NOT ({form})" if term.negated else form).format(_COLUMN[term.field])


def _letters(safe: EnvelopeKeyStore | None, rows: Sequence[Sequence[Any]]) -> list[DeadLetterRecord]:
    """Opened with the keys of all of them, for which there is one question."""
    owners = {owner for row in rows for owner in row[-2:] if owner}
    keys = safe.fetch(owners) if safe and owners else {}
    return [_letter(row, keys) for row in rows]


def _letter(row: Sequence[Any], keys: Keys | None) -> DeadLetterRecord:
    run = None if row[3] is None else RunKey(row[2], Step(row[3]), row[4], row[5])
    headers, body = _opened(row[22], row[23], row[24], keys)
    return DeadLetterRecord(
        id=row[0],
        state=DeadLetterState(row[1]),
        run=run,
        attempts=row[6],
        deaths=row[7],
        reason=row[8],
        cause=row[9],
        group=row[10],
        origin=row[11],
        message_id=row[12],
        size=row[13],
        sha256=row[14],
        original_of=row[15],
        first_tried_at=row[16],
        first_died_at=row[17],
        died_at=row[18],
        noted_by=row[19],
        noted_at=row[20],
        noted_reason=_noted(row[21], row[25], keys),
        headers=headers,
        body=body,
        owner=row[24] or "",
    )


def _opened(
    headers: Any,  # noqa: ANN401 - JSON
    body: bytes | None,
    owner: str | None,
    keys: Keys | None,
) -> tuple[Mapping[str, object], bytes | None]:
    """Labels and body; nothing of them if their key was destroyed."""
    if owner is None:
        return headers or {}, body
    key = keys.get(owner) if keys else None
    if key is None:
        return {}, None
    labels = orjson.loads(key.disclose(b64decode(headers))) if headers else {}
    return labels, None if body is None else key.disclose(body)


def _noted(reason: str | None, owner: str | None, keys: Keys | None) -> str | None:
    if reason is None or owner is None:
        return reason
    if keys is None:
        return SEALED
    key = keys.get(owner)
    return ERASED if key is None else key.open(Sealed(owner=owner, text=reason)).decode()


def _group(row: Sequence[Any]) -> Group:
    names = ("group", "place", "cause", "example", "letters", "first_died_at", "died_at")
    return Group(**dict(zip(names, row, strict=True)))
