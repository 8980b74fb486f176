"""Map expected errors to exit codes and one-line messages. Only bugs produce a traceback."""

from collections.abc import Iterator
from contextlib import contextmanager

from orderwright.application.pipeline.ports.settings_store import StaleVersion
from orderwright.domain import errors

OK, FAILED, USAGE, REFUSED, PARTIAL, UNREACHABLE, INTERRUPTED = 0, 1, 2, 3, 4, 5, 130
_WITH_OPTIONS: dict[str | None, str] = {
    "confirm": "{}; nothing was changed. If the request is right, repeat it with --yes",
    "correct": "{}; --correct makes a correction",
    "earlier_refunds": "--earlier-refunds: {}",
    "payment": "payment: {} (see --payment and --paid-by)",
}
"""The CLI's options by the field of a refusal. The reason names none, because forms show it too."""


class Usage(errors.OrderwrightError):
    """An invalid command-line argument."""


@contextmanager
def usage_errors(prefix: str = "") -> Iterator[None]:
    """Report a `CommandRefused` from a parser as an invalid argument."""
    try:
        yield
    except errors.CommandRefused as error:
        raise Usage(f"{prefix}{error}") from None


def exit_code(error: errors.OrderwrightError) -> int:
    """Return the documented exit code for an error."""
    match error:
        case errors.Misconfigured() | errors.CommandRefused() | StaleVersion():  # first: a refused etcd login is both
            return REFUSED
        case errors.StoreUnavailable() | errors.BrokerUnavailable() | errors.Unavailable():
            return UNREACHABLE
        case Usage():
            return USAGE
        case _:
            return FAILED


def error_message(error: BaseException) -> str:
    """Return the user-facing message for an error."""
    if isinstance(error, errors.StoreUnavailable):
        return f"{error.reason}; see `orderwright doctor`"
    if isinstance(error, errors.CommandRefused) and error.field in _WITH_OPTIONS:
        return _WITH_OPTIONS[error.field].format(error.reason)
    if isinstance(error, OSError):
        prefix = f"{error.filename}: " if error.filename else ""
        return f"{prefix}{error.strerror or error}"
    if is_thread_limit_error(error):
        return "cannot start a thread; raise the limit (ulimit -u, systemd TasksMax= or the container's pids limit)"
    if is_privilege_error(error):
        advice = "run `orderwright migrate grants` as the schema owner, or connect as another database role"
        return f"{str(error).splitlines()[0]}; {advice}. Only the schema owner can run `migrate up` and `replay`"
    return str(error)


def is_privilege_error(error: BaseException) -> bool:
    """Return whether PostgreSQL denied a statement. The SQLSTATE avoids the slow import of its driver."""
    return getattr(error, "sqlstate", None) == "42501"


def is_thread_limit_error(error: BaseException | None) -> bool:
    """Return whether a thread failed to start. Python has no dedicated exception class for this."""
    return isinstance(error, RuntimeError) and str(error) == "can't start new thread"
