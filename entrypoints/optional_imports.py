"""Import libraries without the optional parts that they load eagerly and that Orderwright does not use."""

import sys
import threading
from collections.abc import Iterable
from importlib import import_module
from types import ModuleType

_PGMQ_CLIENTS = {
    "SQLAlchemyPGMQueue": "pgmq.sqlalchemy_queue",
    "SQLAlchemyAsyncPGMQueue": "pgmq.sqlalchemy_async_queue",
}
_pgmq_lock = threading.Lock()


def import_without(module: str, *, optional: Iterable[str]) -> ModuleType:
    """Import a module as if the optional modules were not installed. Other code can still import those later."""
    hidden = [name for name in optional if name not in sys.modules]
    for name in hidden:
        sys.modules[name] = None  # type: ignore[assignment]  # makes the import raise ImportError
    try:
        return import_module(module)
    finally:
        for name in hidden:
            del sys.modules[name]


def import_pgmq() -> None:
    """Import pgmq, and defer its SQLAlchemy clients until the shop's code asks for one.

    Where SQLAlchemy is installed, importing it would take a quarter of a worker's startup time.
    """
    with _pgmq_lock:
        if "pgmq" in sys.modules:
            return
        names = vars(import_without("pgmq", optional=_PGMQ_CLIENTS.values()))
        names.setdefault("__getattr__", _pgmq_client)
        for name in _PGMQ_CLIENTS:
            names.pop(name, None)


def _pgmq_client(name: str) -> object:
    if name not in _PGMQ_CLIENTS:
        raise AttributeError(f"module 'pgmq' has no attribute {name!r}")
    try:
        return import_module(_PGMQ_CLIENTS[name]).PGMQueue
    except ImportError:
        return None  # pgmq's own value if SQLAlchemy is not installed
