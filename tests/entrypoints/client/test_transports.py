"""Opening the way in for a program of one's own."""

import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime, roles
from orderwright.entrypoints.client.transports import open_transport


def test_a_door_that_does_not_open_leaves_nothing_open(monkeypatch: pytest.MonkeyPatch) -> None:
    closed = list[Runtime]()

    def refuse(runtime: Runtime, actor: str) -> None:
        raise Misconfigured("the database may forget orders")

    def note(runtime: Runtime) -> None:
        closed.append(runtime)

    monkeypatch.setattr(roles, "intake", refuse)
    monkeypatch.setattr(Runtime, "close", note)
    with pytest.raises(Misconfigured):
        open_transport("postgresql://127.0.0.1/shop")
    assert len(closed) == 1
