"""Keep an application's clients away from its real installation while a test uses the pytest fixture.

A module creates its client once, before the tests or during one of them, but each test has its own database. A client
therefore asks its `Redirection` before every call. Outside tests, the client always uses its own connection.
"""

import re
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any, Generic, TypeVar

from orderwright.domain.errors import Misconfigured

C = TypeVar("C")

_TEST_MODULE = r"tests?|conftest|test_.*|.*_test"


class Redirection(Generic[C]):
    """Selects the connection of one client.

    Args:
        url: The URL that the client was given, if any.
        connect: Creates a client like it from the current settings, which the fixture replaces.
    """

    def __init__(self, url: str | None, connect: Callable[[], AbstractContextManager[C]]) -> None:
        self._url = url
        self._connect = connect
        self._created_in = _current_test()
        self.creator = calling_module()

    def substitute(self) -> C | None:
        """Return the client that must make the call instead, if any. Raises `Misconfigured` if no client may."""
        test = _current_test()
        if self._url:
            if test and test.database not in self._url and not self._is_created_by_test_code():
                raise Misconfigured(
                    f"this test uses orderwright_pipeline, but the module {self.creator} created a client with its own "
                    "URL, which may lead to a real installation. Call connect() without a URL, and put the URL in the "
                    "setting api_url or database_url, or replace that client in the test"
                )
            return None
        if test is self._created_in:
            return None
        if test is None:
            raise Misconfigured(
                "this client was created during a test whose database no longer exists; use the fixture "
                "orderwright_pipeline in every test that calls the client"
            )
        if self not in test.clients:
            test.clients[self] = test.exit_stack.enter_context(self._connect())
        client: C = test.clients[self]
        return client

    def _is_created_by_test_code(self) -> bool:
        return any(re.fullmatch(_TEST_MODULE, part) for part in self.creator.split("."))


@contextmanager
def redirect_clients(database: str) -> Iterator[None]:
    """Redirect all clients during one test. `database` is the unique name of the test's database."""
    test = _Test(database)
    _running.append(test)
    try:
        with test.exit_stack:
            yield
    finally:
        _running.remove(test)


def calling_module() -> str:
    """Return the name of the innermost calling module outside Orderwright and the standard library."""
    frame = sys._getframe()  # noqa: SLF001 - a documented function
    while frame.f_back:
        frame = frame.f_back
        name = str(frame.f_globals.get("__name__"))
        package = name.partition(".")[0]
        if package != "orderwright" and package not in sys.stdlib_module_names:
            return name
    return "__main__"


class _Test:
    def __init__(self, database: str) -> None:
        self.database = database
        self.exit_stack = ExitStack()
        self.clients: dict[object, Any] = {}


_running: list[_Test] = []


def _current_test() -> _Test | None:
    return next(reversed(_running), None)
