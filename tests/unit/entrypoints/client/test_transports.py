"""Opening a transport for `OrderProducer`."""

import pytest

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.client.order_producer_transports import open_transport


def test_runtime_is_closed_if_the_transport_fails_to_open(monkeypatch: pytest.MonkeyPatch) -> None:
    closed = list[Runtime]()

    def fail(runtime: Runtime, actor: str) -> None:
        raise Misconfigured("the database is not durable")

    def record_close(runtime: Runtime) -> None:
        closed.append(runtime)

    monkeypatch.setattr(processes, "intake", fail)
    monkeypatch.setattr(Runtime, "close", record_close)
    with pytest.raises(Misconfigured):
        open_transport("postgresql://127.0.0.1/shop")
    assert len(closed) == 1
