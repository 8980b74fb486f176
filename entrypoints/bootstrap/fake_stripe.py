"""Re-export the fake Stripe server, because the demo must not import the `infrastructure` package directly."""

from orderwright.infrastructure.simulator.stripe.request_handler import Request
from orderwright.infrastructure.simulator.stripe.server import StripeServer

__all__ = ["Request", "StripeServer"]
