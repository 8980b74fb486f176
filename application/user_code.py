"""Import a user-written class or function, such as a custom business rule, from its `module:name` path."""

import sys
from pathlib import Path, PurePath
from pkgutil import resolve_name
from traceback import extract_tb
from typing import Any

from orderwright.domain.outside_text import quote


def import_object(path: str) -> Any:  # noqa: ANN401 - a class or function
    """Import `module:name` from the installed packages or the working directory."""
    if path.partition(":")[0] not in sys.modules and (directory := str(Path.cwd())) not in sys.path:
        sys.path.append(directory)  # last, so that it cannot shadow an installed package
    return resolve_name(path)


def describe_exception(error: BaseException) -> str:
    """Describe an exception that the caller has caught, with the last line that ran in the user's own module."""
    _, *frames = extract_tb(error.__traceback__)
    own = [frame for frame in frames if frame.filename == frames[0].filename]
    location = f" at {PurePath(own[-1].filename).name}:{own[-1].lineno}" if own else ""
    return f"{type(error).__name__}{location}: {quote(str(error))}"
