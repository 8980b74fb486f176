"""Tests the projector against a suspended PostgreSQL backend, which neither server nor TCP timeouts can detect."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.projections import PostgresProjector
from orderwright.infrastructure.postgres.projections import projector as module


@contextmanager
def frozen(backend: int) -> Iterator[None]:
    os.kill(backend, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(backend, signal.SIGCONT)


def test_projector_abandons_a_frozen_connection_and_reconnects(database: str, monkeypatch: pytest.MonkeyPatch) -> None:
    projector = PostgresProjector(database)
    projector.advance()
    assert projector._connection is not None
    monkeypatch.setattr(module, "ROUND_DEADLINE_S", 0.5)
    with frozen(projector._connection.info.backend_pid), pytest.raises(StoreUnavailable):
        projector.advance()
    monkeypatch.undo()
    assert projector.advance().stopped == []
    projector.close()
