"""Give the CLI access to the simulator, a server that imitates the external services.

The simulator requires the optional dependencies in `orderwright[simulator]`.
"""

from orderwright.infrastructure.simulator import Behavior, SimulatorConfig, serve
from orderwright.infrastructure.simulator.ledger import LedgerInUse

__all__ = ["Behavior", "LedgerInUse", "SimulatorConfig", "serve"]
