"""Say where the import of the shop's code failed. Steps, rules, projections and adapters all report it this way."""

import sys
from pathlib import PurePath
from traceback import walk_tb

_IMPORTING_PACKAGES = {"orderwright", *sys.stdlib_module_names}
_INSTALL_DIRECTORIES = {"site-packages", "dist-packages"}


def describe_import_error(error: BaseException) -> str:
    """Return the error's type and message, with its file and line if the shop's code was reached."""
    name = type(error).__name__
    if isinstance(error, SyntaxError) and error.filename:
        return f"{name}: {error.msg} ({error.filename}, line {error.lineno})"
    frames = [
        (frame.f_code.co_filename, line)
        for frame, line in walk_tb(error.__traceback__)
        if str(frame.f_globals.get("__name__")).partition(".")[0] not in _IMPORTING_PACKAGES
        and not frame.f_code.co_filename.startswith("<")  # generated code, such as a dataclass's constructor
    ]
    if not frames:
        return f"{name}: {error}"
    editable = [(file, line) for file, line in frames if not is_installed(PurePath(file))]
    file, line = (editable or frames)[-1]
    return f"{name}: {error} ({file}, line {line})"


def is_installed(path: PurePath) -> bool:
    """Return whether a path belongs to an installed package. The source of an editable installation does not."""
    return not _INSTALL_DIRECTORIES.isdisjoint(path.parts)
