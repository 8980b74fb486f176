"""Give the CLI access to the simulator, a server of fake external services. Requires `orderwright[simulator]`."""

from orderwright.infrastructure.simulator import Behavior, SimulatorConfig, serve
from orderwright.infrastructure.simulator.ledger import LedgerInUse

__all__ = ["Behavior", "LedgerInUse", "SimulatorConfig", "serve"]
