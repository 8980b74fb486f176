"""Choose which node of a RabbitMQ cluster to connect to.

A client tries the nodes in random sequence, which spreads clients across the cluster. It tries recently failed nodes
last. All connections in a process share the list of failed nodes. After one connection times out on a node, the other
connections therefore avoid that node.
"""

from collections.abc import Sequence
from time import monotonic

from orderwright.application.concurrency.randomness import default_rng

FAILURE_TTL_S = 15.0

_failed_at: dict[str, float] = {}


def connection_order(nodes: Sequence[str]) -> list[str]:
    """Return all nodes in connection order, with the most recently failed one last."""
    cutoff = monotonic() - FAILURE_TTL_S
    shuffled = default_rng.sample(nodes, len(nodes))
    return sorted(shuffled, key=lambda node: failed if (failed := _failed_at.get(node, 0.0)) > cutoff else 0.0)


def record_failure(node: str) -> None:
    _failed_at[node] = monotonic()
