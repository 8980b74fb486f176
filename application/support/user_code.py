"""Import a user-written class or function, such as a custom business rule, from its `module:name` path."""

import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

from orderwright.application.support.diagnostics import log_policy
from orderwright.application.support.diagnostics.log_policy import owns_process
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.django_support import set_up_django

_GEVENT_PROBLEM = (
    "your code applies gevent's patches after Orderwright has started, which can break Orderwright's threads: "
    "remove the call of gevent.monkey or the import of grequests, or move that code to a process of its own"
)


def import_object(path: str) -> Any:  # noqa: ANN401 - a class or function
    """Import `module:name` from the installed packages or the working directory.

    A call of `sys.exit()` during the import raises `ImportError`, so that it cannot end the process without an error.
    """
    module = path.partition(":")[0]
    package = module.partition(".")[0]
    # An application's import path stays as it is, unless the package cannot be found there.
    needs_directory = module not in sys.modules and (owns_process.is_set() or find_spec(package) is None)
    if needs_directory and (directory := str(Path.cwd())) not in sys.path:
        sys.path.append(directory)  # last, so that it cannot shadow an installed package
    log_policy.shop_packages.add(package)
    was_patched = _is_patched_by_gevent()
    try:
        with _configured_log_level(package):
            set_up_django()
            target = resolve_name(path)
    except SystemExit as error:  # the traceback lets `describe_import_error` name the line
        problem = f"sys.exit({'' if error.code is None else repr(error.code)}) was called while {module} was imported"
        raise ImportError(problem).with_traceback(error.__traceback__) from None
    except RuntimeError as error:  # with patched threads, Python cannot release the lock of the running import
        if not was_patched and _is_patched_by_gevent():
            raise RuntimeError(f"{error}; {_GEVENT_PROBLEM}") from error
        raise
    if owns_process.is_set() and not was_patched and _is_patched_by_gevent():
        get_logger().warning(_GEVENT_PROBLEM, reason=f"importing {module}")  # no error: `worker` works with grequests
    return target


@contextmanager
def _configured_log_level(package: str) -> Iterator[None]:
    """Give the package's logger the configured level before its import, unless the shop has chosen a level."""
    if not owns_process.is_set() or logging.getLogger(package).level:
        yield
        return
    logger = logging.getLogger(package)
    logger.setLevel(log_policy.shop_level)
    yield
    logger.disabled = False  # a `dictConfig` in the package disables existing loggers, and we created this one early


def _is_patched_by_gevent() -> bool:
    return bool(getattr(sys.modules.get("gevent.monkey"), "saved", None))
