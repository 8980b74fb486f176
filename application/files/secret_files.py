"""Read secrets from files, such as the files that a container runtime or secret manager mounts.

A `FileText` is a string with the file's content at the time the settings were loaded. Network clients re-read the file
before each connection, so a rotated password takes effect without a restart. If the file is missing, empty or being
replaced, the client uses the last valid value.
"""

from pathlib import Path
from typing import Self

from orderwright.application.files.text_files import UnreadableTextError, decode_text
from orderwright.domain.errors import Misconfigured

MAX_SECRET_BYTES = 65_536

_latest: dict[Path, "FileText"] = {}


class FileText(str):
    """A string that remembers the file it was read from."""

    __slots__ = ("path",)

    path: Path

    @classmethod
    def read(cls, path: Path) -> Self:
        """Read a one-line file, without its trailing newline. Raises `Misconfigured`, never quoting the content."""
        try:
            with path.open("rb") as file:
                text = decode_text(file.read(MAX_SECRET_BYTES + 1))
        except UnreadableTextError:
            raise Misconfigured(f"{path}: not a text file; save it as UTF-8") from None
        except OSError as error:
            raise Misconfigured(f"{path}: {error.strerror}") from None
        secret = cls(text.removesuffix("\n"))
        secret.path = path
        if not secret or len(text) > MAX_SECRET_BYTES or not secret.isprintable():
            raise Misconfigured(f"{path}: must contain exactly one line of printable text")
        return secret


def reload_secret(text: str) -> str:
    """Re-read a file-backed secret, falling back to its last valid value. Return an ordinary string unchanged."""
    if not isinstance(text, FileText):
        return text
    try:
        secret = _latest[text.path] = FileText.read(text.path)
    except Misconfigured:
        return _latest.get(text.path, text)
    return secret
