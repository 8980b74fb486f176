"""Keys at the command line: typed as the shop writes them, shown as they were typed."""

from unicodedata import normalize

from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.exit_codes import Usage


def parse_id(text: str, name: str) -> str:
    """The inner form of the key that was given as `name`. Raises `Usage`."""
    try:
        return keys.encode_id(keys.checked(text, name))
    except CommandRefused as refused:
        raise Usage(str(refused)) from None


def beginning(text: str) -> str:
    """The inner form of the first characters of a key."""
    return keys.encode_id(normalize("NFC", text[: keys.LONGEST]))
