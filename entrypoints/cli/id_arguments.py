"""Validate IDs given on the command line, and convert them to the format that the database stores."""

from unicodedata import normalize

from orderwright.domain import id_encoding
from orderwright.entrypoints.cli.exit_codes import usage_errors


def parse_id(text: str, name: str) -> str:
    """Validate and encode an ID. Raises `Usage`, naming the argument `name`."""
    with usage_errors():
        return id_encoding.encode_id(id_encoding.validate_id(text, name))


def encode_prefix(text: str) -> str:
    """Encode the start of an ID for a prefix search."""
    return id_encoding.encode_id(normalize("NFC", text[: id_encoding.MAX_ID_LENGTH]))
