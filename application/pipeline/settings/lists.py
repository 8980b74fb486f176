"""Split the settings that hold a list as text."""

import msgspec


def split_list(text: str) -> list[str]:
    """Return the items of a JSON array of strings, or of a list that is separated by spaces or commas."""
    try:
        return msgspec.json.decode(text.encode(), type=list[str])
    except (msgspec.DecodeError, UnicodeError):
        return text.replace(",", " ").split()
