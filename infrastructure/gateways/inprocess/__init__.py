"""External services without a network.

`InProcessServices` connects the HTTP adapters to an embedded simulator. `StatelessServices` is a stub that has no rules and
always succeeds, for benchmarks of the engine's own overhead.
"""

from orderwright.infrastructure.gateways.inprocess.services import InProcessServices
from orderwright.infrastructure.gateways.inprocess.stateless_fakes import StatelessServices

__all__ = ["InProcessServices", "StatelessServices"]
