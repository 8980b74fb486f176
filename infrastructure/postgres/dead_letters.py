"""Stores dead letters (failed jobs and rejected broker messages) in PostgreSQL.

A rejected message may contain personal data, and Orderwright may not know which customer the data belongs to. This
module therefore encrypts each message with a separate key instead of a customer's key. It can also read the unencrypted
messages that earlier releases stored.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

import orjson
from psycopg.abc import Params
from psycopg.sql import SQL, Composed
from psycopg.types.json import Jsonb

from orderwright.application.pipeline.ports import dead_letters as port
from orderwright.application.pipeline.ports.encryption import ERASED, REDACTED_PLACEHOLDER
from orderwright.domain.errors import DamagedKey
from orderwright.domain.personal import CustomerIdentity, Sealed
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.person_key import PersonKey
from orderwright.infrastructure.postgres.database import Connection, Query, column_arrays
from orderwright.infrastructure.postgres.person_keys import KeyAccessDenied
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.store import PostgresStore, PostgresTransaction

_SQL = load("dead_letters")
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
_CONTAINS = "strpos(lower({}), lower(v)) > 0"
_ID_CONTAINS = "lower({}) ~ ('^([^%%]|%%..)*' || replace(lower(v), '.', '[.]'))"
"""Substring match on an encoded ID that never starts inside an escape sequence."""
Keys = Mapping[str, PersonKey | None]
_TIME_CONDITIONS = {"since": SQL("d.died_at >= %s"), "until": SQL("d.died_at < %s")}


class PlainNote(NamedTuple):
    """An unencrypted operator note. `order_id` is set for a failed job, and `owner` for a rejected message."""

    dead_letter_id: int
    order_id: str | None
    owner: str | None
    reason: str


class PostgresDeadLetters:
    """Implements `DeadLetterStore`. Without a key store nothing is encrypted, which is suitable only for test data.

    The SQL function `change_jobs` stores a failed job in the transaction that marks it as failed. The dead-letter
    consumer stores rejected messages. Encryption covers both the body and the headers.

    Filters are built from fixed SQL fragments, with values passed as parameters. List queries never read the bodies,
    which PostgreSQL stores out of line.
    """

    def __init__(self, store: PostgresStore, key_store: EnvelopeKeyStore | None = None) -> None:
        self._store = store
        self._key_store = key_store

    def add(self, message: port.RejectedMessage) -> int:
        origin = message.origin[:100]
        key = _message_key(self._key_store, origin, message.message_id, message.sha256)
        arguments = {
            "reason": message.reason[:2000],
            "origin": origin,
            "message_id": message.message_id,
            "size": message.size,
            "sha256": message.sha256,
            "copy_id": message.copy_id,
            **_encrypt_message(key, message.body[: port.BODY_LIMIT], message.headers),
        }
        [(added,)] = self._run(_SQL["add"], arguments)
        return int(added)

    def page(
        self, criteria: port.Filter, *, after: int = 0, limit: int = 100, newest: bool = False
    ) -> Sequence[port.DeadLetterRecord]:
        descending = newest and after
        keyset = SQL("d.id < %s") if descending else SQL("d.id > %s")
        order = SQL("ORDER BY d.id DESC LIMIT %s") if newest else SQL("ORDER BY d.id LIMIT %s")
        where, arguments = _where(criteria)
        statement = SQL(" ").join([_fragment("columns"), where, SQL("AND"), keyset, order])
        rows = self._run(statement, [*arguments, after, limit])
        try:
            return _to_records(self._key_store, rows)
        except KeyAccessDenied:  # a role without access to the keys gets the list without operator notes
            return [_to_record(row, None) for row in rows]

    def count(self, criteria: port.Filter) -> int:
        where, arguments = _where(criteria)
        [(count,)] = self._run(SQL("SELECT count(*) FROM dead_letters d {}").format(where), arguments)
        return int(count)

    def groups(self, criteria: port.Filter, *, limit: int = 100) -> Sequence[port.DeadLetterGroup]:
        where, arguments = _where(criteria)
        tail = SQL("GROUP BY d.cause_hash ORDER BY count(*) DESC, d.cause_hash LIMIT %s")
        largest = SQL("({}) AS g").format(SQL(" ").join([_fragment("groups"), where, tail]))
        with_newest = SQL("JOIN dead_letters l ON l.id = g.newest ORDER BY g.letters DESC, g.cause_hash")
        statement = SQL(" ").join([_fragment("group_details"), largest, with_newest])
        rows = self._run(statement, [*arguments, limit])
        names = ("group", "place", "cause", "example", "letters", "first_died_at", "died_at")
        return [port.DeadLetterGroup(**dict(zip(names, row, strict=True))) for row in rows]

    def get(self, ids: Sequence[int]) -> Sequence[port.DeadLetterRecord]:
        rows = self._run(_SQL["get"], {"ids": list(ids)})
        return _to_records(self._key_store, rows)

    def erase(self, ids: Sequence[int]) -> None:
        """Erase the contents of these messages. Destroy their keys as well to make backups unreadable."""
        self._run(_SQL["erase"], {"ids": list(ids)})

    def encrypt_messages(self, limit: int) -> int:
        """Encrypt up to `limit` plain-text messages from earlier releases. Return the number encrypted."""
        ids = [row[0] for row in self._run(_SQL["plain_messages"], {"limit": limit})]
        for dead_letter in self.get(ids):
            key = _message_key(self._key_store, dead_letter.origin, dead_letter.message_id, dead_letter.sha256)
            encrypted = _encrypt_message(key, dead_letter.body or b"", dead_letter.headers)
            self._run(_SQL["store_encrypted"], {"id": dead_letter.id, **encrypted})
        return len(ids)

    def plain_notes(self, *, after: int, limit: int) -> list[PlainNote]:
        """Return a page of unencrypted operator notes."""
        rows = self._run(_SQL["plain_notes"], {"after": after, "limit": limit})
        return [PlainNote(*row) for row in rows]

    def store_encrypted_notes(self, notes: Mapping[int, Sealed]) -> None:
        """Replace notes with their encrypted versions, keyed by dead-letter ID."""
        rows = [(dead_letter_id, note.owner, note.text) for dead_letter_id, note in notes.items()]
        self._run(_SQL["store_encrypted_notes"], column_arrays(rows, "ids", "owners", "reasons"))

    def unknown_orders(self, order_ids: Sequence[str]) -> Sequence[str]:
        """Return the order IDs that have no events."""
        return [row[0] for row in self._run(_SQL["unknown_orders"], {"orders": list(order_ids)})]

    @contextmanager
    def transaction(self) -> Iterator["PostgresDeadLetterTransaction"]:
        with self._store.transaction() as transaction:
            yield PostgresDeadLetterTransaction(self._store, transaction.connection, self._key_store)

    def _run(self, statement: Query, arguments: Params) -> list[tuple[Any, ...]]:
        """Run one statement in its own transaction, and return its rows, if it has any."""
        with self._store.transaction() as transaction:
            cursor = transaction.connection.execute(statement, arguments)
            return cursor.fetchall() if cursor.description else []


class PostgresDeadLetterTransaction(PostgresTransaction):
    """Implements `DeadLetterTransaction`."""

    def __init__(self, store: PostgresStore, connection: Connection, key_store: EnvelopeKeyStore | None) -> None:
        super().__init__(store, connection)
        self._key_store = key_store

    def get_for_update(self, ids: Sequence[int]) -> Mapping[int, port.DeadLetterRecord]:
        rows = self.connection.execute(_SQL["get_for_update"], {"ids": list(ids)}).fetchall()
        return {dead_letter.id: dead_letter for dead_letter in _to_records(self._key_store, rows)}

    def resolve(self, notes: Sequence[port.Resolution]) -> None:
        rows = [(note.dead_letter_id, note.state.value, note.by, *_note_columns(note)) for note in notes]
        self.connection.execute(_SQL["resolve"], column_arrays(rows, "ids", "states", "by", "noted_owners", "reasons"))

    def copy(self, original: port.DeadLetterRecord, body: bytes, sha256: str, note: port.Resolution) -> int:
        message_id = f"letter-{original.id}-{sha256[:8]}"
        key = _message_key(self._key_store, original.origin, message_id, sha256)
        owner, reason = _note_columns(note)
        arguments = {"original": original.id, "message_id": message_id, "size": len(body), "sha256": sha256}
        arguments |= {"by": note.by, "noted_owner": owner, "reason": reason}
        arguments |= _encrypt_message(key, body, original.headers)
        [(added,)] = self.connection.execute(_SQL["copy"], arguments)
        return int(added)


def _message_key(key_store: EnvelopeKeyStore | None, origin: str, message_id: str, sha256: str) -> PersonKey | None:
    """Return the message's encryption key. A redelivered message gets the same key."""
    identity = CustomerIdentity(message=f"{origin} {message_id} {sha256}")
    return key_store.get_or_create_keys([identity])[0] if key_store else None


def _encrypt_message(key: PersonKey | None, body: bytes, headers: Mapping[str, object]) -> dict[str, Any]:
    """Return the column values for a body and headers, encrypted if there is a key."""
    if key is None:
        return {"owner": None, "body": body, "headers": Jsonb(headers)}
    header_data = b64encode(key.encrypt_bytes(orjson.dumps(headers))).decode()
    return {"owner": key.owner, "body": key.encrypt_bytes(body), "headers": Jsonb(header_data)}


def _note_columns(note: port.Resolution) -> tuple[str | None, str | None]:
    """Return the key owner and the text of an operator's note."""
    return (note.reason.owner, note.reason.text) if isinstance(note.reason, Sealed) else (None, note.reason)


def _fragment(name: str) -> SQL:
    return SQL(_SQL[name].decode())


def _where(criteria: port.Filter) -> tuple[Composed, list[Any]]:
    conditions, arguments = [SQL("WHERE true")], []
    for term in criteria.terms:
        conditions.append(_condition(term))
        arguments.append(term.values[0] if term.field in _TIME_CONDITIONS else list(term.values))
    return SQL(" AND ").join(conditions), arguments


def _condition(term: port.FilterTerm) -> Any:  # noqa: ANN401 - SQL or Composed
    if term.field in _TIME_CONDITIONS:
        return _TIME_CONDITIONS[term.field]
    template = "coalesce({} = ANY (%s), false)"
    if term.within:
        template = (
            f"EXISTS (SELECT FROM unnest(%s::text[]) AS v WHERE {_ID_CONTAINS if term.field == 'order' else _CONTAINS})"
        )
    return SQL(f"NOT ({template})" if term.negated else template).format(_COLUMN[term.field])


def _to_records(key_store: EnvelopeKeyStore | None, rows: Sequence[Sequence[Any]]) -> list[port.DeadLetterRecord]:
    """Convert rows to decrypted records, fetching all keys in one query."""
    owners = {owner for row in rows for owner in row[-2:] if owner}
    keys = key_store.fetch(owners) if key_store and owners else {}
    return [_to_record(row, keys) for row in rows]


def _to_record(row: Sequence[Any], keys: Keys | None) -> port.DeadLetterRecord:
    job_key = None if row[3] is None else JobKey(row[2], Step(row[3]), row[4], row[5])
    headers, body = _decrypt_message(row[22], row[23], row[24], keys)
    return port.DeadLetterRecord(
        id=row[0],
        state=port.DeadLetterState(row[1]),
        run=job_key,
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
        noted_reason=_decrypt_note(row[21], row[25], keys),
        headers=headers,
        body=body,
        owner=row[24] or "",
    )


def _decrypt_message(
    headers: Any,  # noqa: ANN401 - JSON
    body: bytes | None,
    owner: str | None,
    keys: Keys | None,
) -> tuple[Mapping[str, object], bytes | None]:
    """Return the headers and body, or empty values if their key was destroyed."""
    if owner is None:
        return headers or {}, body
    key = keys.get(owner) if keys else None
    if key is None:
        return {}, None
    header_data = orjson.loads(key.decrypt_bytes(b64decode(headers))) if headers else {}
    return header_data, None if body is None else key.decrypt_bytes(body)


def _decrypt_note(reason: str | None, owner: str | None, keys: Keys | None) -> str | None:
    if reason is None or owner is None:
        return reason
    if keys is None:
        return REDACTED_PLACEHOLDER
    key = keys.get(owner)
    try:
        return ERASED if key is None else key.decrypt(Sealed(owner=owner, text=reason)).decode()
    except DamagedKey as error:
        return f"({error})"
