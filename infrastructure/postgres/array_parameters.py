"""Array parameters in PostgreSQL's binary format, which is much cheaper to send than text."""

from struct import Struct, pack

import psycopg
from psycopg.abc import AdaptContext
from psycopg.adapt import Dumper
from psycopg.pq import Format

_INT4_OID = 23
_TEXT_OID = 25
_INT4_SIZE = 4
_HEADER = Struct(">5i")
_LENGTH = Struct(">i")
_EMPTY_INTEGER_ARRAY = _HEADER.pack(1, 0, _INT4_OID, 0, 1)
_EMPTY_TEXT_ARRAY = _HEADER.pack(1, 0, _TEXT_OID, 0, 1)


class Integers(list[int]):
    """An integer[] parameter without NULLs.

    psycopg's default encoding inspects every element and is three to seven times slower. The default encoding also
    picks smallint[], integer[] or bigint[] depending on the values. Each of those types would need a separate prepared
    statement for the same query.
    """


class Texts(list[str]):
    """A text[] parameter without NULLs."""


def register_array_dumpers(connection: AdaptContext) -> None:
    """Enable the binary format on one connection. psycopg's global adapters belong to the application."""
    connection.adapters.register_dumper(Integers, _IntegerArrayDumper)
    connection.adapters.register_dumper(Texts, _TextArrayDumper)


class _IntegerArrayDumper(Dumper):
    format = Format.BINARY
    oid = psycopg.adapters.types["int4"].array_oid

    def dump(self, obj: Integers) -> bytes:
        if not obj:
            return _EMPTY_INTEGER_ARRAY
        length_prefixed = [_INT4_SIZE] * (2 * len(obj))
        length_prefixed[1::2] = obj
        return pack(f">5i{len(length_prefixed)}i", 1, 0, _INT4_OID, len(obj), 1, *length_prefixed)


class _TextArrayDumper(Dumper):
    format = Format.BINARY
    oid = psycopg.adapters.types["text"].array_oid

    def dump(self, obj: Texts) -> bytes:
        if not obj:
            return _EMPTY_TEXT_ARRAY
        encoded = [text.encode() for text in obj]
        length_prefixed = [b""] * (2 * len(encoded))
        length_prefixed[0::2] = map(_LENGTH.pack, map(len, encoded))
        length_prefixed[1::2] = encoded
        return _HEADER.pack(1, 0, _TEXT_OID, len(encoded), 1) + b"".join(length_prefixed)
