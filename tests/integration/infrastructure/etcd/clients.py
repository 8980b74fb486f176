"""The type of the `connect` fixture."""

from typing import Protocol

from orderwright.infrastructure.etcd.client import Etcd


class Connect(Protocol):
    """Create a client for the whole cluster, or for the members in `url`."""

    def __call__(self, *, url: str = ..., deadline_s: float = ...) -> Etcd: ...
