"""Describe an exception from the shop's code. Its message can contain personal data, but its stack frames cannot."""

import threading
from pathlib import PurePath
from traceback import walk_tb

from orderwright.application.support.diagnostics.log_policy import log_messages

UNPRINTABLE = "(the message cannot be printed)"
_MAX_EXCEPTIONS = 5
_MAX_MESSAGE_LENGTH = 2_000
_FRAMES_AT_EACH_END = 15
_CALLING_PACKAGES = {"orderwright", "concurrent"}


def is_interrupt(error: BaseException) -> bool:
    """Return whether the exception must stop the caller too: Ctrl-C, or the end of a test, such as its timeout."""
    ends_test = any(base.__module__ == "_pytest.outcomes" for base in type(error).__mro__)
    return (ends_test or isinstance(error, KeyboardInterrupt)) and threading.current_thread() is threading.main_thread()


def message_of(error: BaseException) -> str:
    """Return the exception's message, even if its `__str__` is broken."""
    try:
        return str(error)
    except Exception:  # noqa: BLE001 - third-party code can raise anything
        return UNPRINTABLE


def type_and_location(error: BaseException) -> str:
    """Return the exception's type with the last line that ran in the shop's module, such as `KeyError at erp.py:7`."""
    lines = [
        (frame.f_code.co_filename, line)
        for frame, line in walk_tb(error.__traceback__)
        if str(frame.f_globals.get("__name__")).partition(".")[0] not in _CALLING_PACKAGES
    ]
    own = [f" at {PurePath(file).name}:{line}" for file, line in lines if file == lines[0][0]]
    return type(error).__name__ + (own[-1] if own else "")


def format_frames(error: BaseException) -> str:
    """Format the tracebacks of an exception, its causes and its group's members, without source or values.

    The messages appear only in development.
    """
    errors: list[BaseException] = []
    pending = [error]
    while pending and len(errors) < _MAX_EXCEPTIONS:
        current = pending.pop(0)
        errors.append(current)
        if isinstance(current, BaseExceptionGroup):
            pending += current.exceptions
        cause = current.__cause__ if current.__suppress_context__ else current.__context__
        if cause is not None:
            pending.append(cause)
    return "\n\n".join(map(_format_one, reversed(errors)))


def _format_one(error: BaseException) -> str:
    frames = [
        f'  File "{frame.f_code.co_filename}", line {line}, in {frame.f_code.co_name}'
        for frame, line in walk_tb(error.__traceback__)
    ]
    if len(frames) > 2 * _FRAMES_AT_EACH_END:
        frames[_FRAMES_AT_EACH_END:-_FRAMES_AT_EACH_END] = ["  ..."]
    message = f": {message_of(error)[:_MAX_MESSAGE_LENGTH]}" if log_messages.is_set() else ""
    return "\n".join(["Stack frames (most recent call last):", *frames, type(error).__name__ + message])
