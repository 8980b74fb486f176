"""Stateful property test that compares a settings store with a reference model, using two clients."""

from typing import Any, ClassVar
from uuid import uuid4

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from orderwright.application.pipeline.ports.settings_store import Revision, SettingsStore, StaleVersion, Value

SCALARS = (
    st.none()
    | st.booleans()
    | st.integers(-(2**53), 2**53)
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(max_size=5)
)
DOCUMENTS = st.dictionaries(
    st.text(max_size=5),
    SCALARS | st.lists(SCALARS, max_size=2) | st.dictionaries(st.text(max_size=2), SCALARS, max_size=2),
    max_size=3,
)
CLIENT = st.integers(0, 1)


class SettingsMachine(RuleBasedStateMachine):
    """A model of each version's values and the request that created it."""

    clients: ClassVar[list[SettingsStore]]

    @initialize()
    def begin(self) -> None:
        start = self.clients[0].read()
        self.base = start.version
        self.documents: list[Any] = [start.values]
        self.requests: list[tuple[str, int]] = []
        self.audit: list[tuple[str, str]] = []

    @property
    def version(self) -> int:
        return self.base + len(self.documents) - 1

    @rule(client=CLIENT, values=DOCUMENTS, who=st.sampled_from(["cli:ada", "cli:grace"]))
    def change(self, client: int, values: dict[str, Value], who: str) -> None:
        request = uuid4().hex
        revision = self.clients[client].change(
            self.version, values, who=who, why=f"version {self.version + 1}", request=request
        )
        self.audit.append((who, f"version {self.version + 1}"))
        self.documents.append(values)
        self.requests.append((request, self.version))
        assert revision == Revision(version=self.version, values=values)

    @rule(client=CLIENT, values=DOCUMENTS, offset=st.sampled_from([-2, -1, 1, 7]))
    def change_with_wrong_version(self, client: int, values: dict[str, Value], offset: int) -> None:
        with pytest.raises(StaleVersion) as stale:
            self.clients[client].change(self.version + offset, values, who="cli:ada", why="why", request=uuid4().hex)
        assert (stale.value.expected, stale.value.found) == (self.version + offset, self.version)

    @precondition(lambda self: self.requests)
    @rule(client=CLIENT, index=st.integers(0, 100))
    def repeat(self, client: int, index: int) -> None:
        request, version = self.requests[index % len(self.requests)]
        values = self.documents[version - self.base]
        revision = self.clients[client].change(version - 1, values, who="cli:ada", why="why", request=request)
        assert revision == Revision(version=version, values=values)

    @rule(client=CLIENT, lag=st.integers(-1, 3))
    def poll(self, client: int, lag: int) -> None:
        result = self.clients[client].wait(self.version - lag, 0.0)
        assert result == (Revision(version=self.version, values=self.documents[-1]) if lag > 0 else None)

    @rule(client=CLIENT, limit=st.integers(1, 4))
    def read_history(self, client: int, limit: int) -> None:
        result = self.clients[client].history(limit=limit, before=self.version + 1)
        entries = [
            (entry.version, entry.values, (entry.who, entry.why)) for entry in result if entry.version > self.base
        ]
        versions = range(self.version, max(self.base, self.version - limit), -1)
        assert entries == [
            (number, self.documents[number - self.base], self.audit[number - self.base - 1]) for number in versions
        ]

    @invariant()
    def all_clients_read_the_latest_version(self) -> None:
        for client in self.clients:
            assert client.read() == Revision(version=self.version, values=self.documents[-1])


def run_settings_machine(
    store: SettingsStore, other: SettingsStore, *, max_examples: int, stateful_step_count: int
) -> None:
    """Run the state machine. Both clients must use the same backend."""

    class Machine(SettingsMachine):
        clients: ClassVar[list[SettingsStore]] = [store, other]

    run_state_machine_as_test(
        Machine,
        settings=settings(
            max_examples=max_examples, stateful_step_count=stateful_step_count, deadline=None, database=None
        ),
    )
