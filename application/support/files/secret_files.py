"""Read secrets from files, such as the files that a container runtime or secret manager mounts.

A `FileText` is a string with the file's content at the time the settings were loaded. Every user of a credential passes
it to `reload_secret` before each request or login, so a rotated credential takes effect without a restart.

A process keeps the last accepted value while the file is missing, empty or has a value of another *kind*. The kind is
whatever must stay the same while a process runs, such as whether a key is a test key, a live key or malformed.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Self

from orderwright.application.support.files.text_files import UnreadableTextError, decode_text
from orderwright.domain.errors import Misconfigured

MAX_SECRET_BYTES = 65_536

KindOf = Callable[[str], object]


class FileText(str):
    """A string that remembers the file it was read from."""

    __slots__ = ("absolute_path", "is_multiline", "kind_of", "latest", "path", "problem")

    path: Path
    absolute_path: Path
    kind_of: KindOf
    is_multiline: bool
    latest: str
    problem: str

    @classmethod
    def read(cls, path: Path, *, kind_of: KindOf = bool, is_multiline: bool = False) -> Self:
        """Read a file, without its trailing newline. Raises `Misconfigured`, never quoting the content."""
        content = _read(path, is_multiline=is_multiline)
        secret = cls(content)
        secret.path = path
        secret.absolute_path = path.absolute()  # the program may change its working directory
        secret.kind_of = kind_of
        secret.is_multiline = is_multiline
        secret.latest = content
        secret.problem = ""
        return secret


def reload_secret(text: str, *, is_valid: Callable[[str], bool] = bool) -> str:
    """Return the current value of a secret from a file. Return an ordinary string unchanged.

    `is_valid` is a further condition for a new value, for formats that only the caller's library can parse.
    """
    if not isinstance(text, FileText):
        return text
    try:
        if text.absolute_path.exists() and not text.absolute_path.is_file():  # reading a pipe again would block
            return text.latest
        content = _read(text.absolute_path, is_multiline=text.is_multiline)
    except (Misconfigured, OSError) as error:
        return _keep_latest(text, str(error))
    if content != text.latest and not (text.kind_of(content) == text.kind_of(text) and is_valid(content)):
        return _keep_latest(text, f"{text.path}: the new value is invalid, or needs a restart")
    text.latest = content
    text.problem = ""
    return content


def _keep_latest(text: FileText, problem: str) -> str:
    """Return the last accepted value, and log each problem once."""
    from orderwright.application.support.diagnostics.logger import get_logger  # the Python client starts without it

    if problem != text.problem:
        text.problem = problem
        get_logger(__name__).warning("cannot reload a secret; keeping the previous value", reason=problem)
    return text.latest


def _read(path: Path, *, is_multiline: bool) -> str:
    try:
        with path.open("rb") as file:
            text = decode_text(file.read(-1 if is_multiline else MAX_SECRET_BYTES + 1))
    except UnreadableTextError:
        raise Misconfigured(f"{path}: not a text file; save it as UTF-8") from None
    except OSError as error:
        raise Misconfigured(f"{path}: {error.strerror}") from None
    content = text.removesuffix("\n")
    if not is_multiline and (not content or len(text) > MAX_SECRET_BYTES or not content.isprintable()):
        raise Misconfigured(f"{path}: must contain exactly one line of printable text")
    return content
