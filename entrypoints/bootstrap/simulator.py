"""Re-export the simulator and the fake Stripe server, because the CLI and the demo must not import `infrastructure`."""

from orderwright.infrastructure.simulator import Behavior, SimulatorConfig, serve
from orderwright.infrastructure.simulator.ledger import LedgerInUse
from orderwright.infrastructure.simulator.stripe.request_handler import Request
from orderwright.infrastructure.simulator.stripe.server import StripeServer

__all__ = ["Behavior", "LedgerInUse", "Request", "SimulatorConfig", "StripeServer", "serve"]
