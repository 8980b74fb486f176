"""External services without a network.

`InProcessWorld` connects the HTTP adapters to an embedded simulator. `StatelessWorld` is a stub that has no rules and
always succeeds, for benchmarks of the engine's own overhead.
"""

from orderwright.infrastructure.gateways.inprocess.stateless import StatelessWorld
from orderwright.infrastructure.gateways.inprocess.world import InProcessWorld

__all__ = ["InProcessWorld", "StatelessWorld"]
