"""Give the demo access to the fake Stripe server."""

from orderwright.infrastructure.simulator.stripe.request_handler import Request
from orderwright.infrastructure.simulator.stripe.server import StripeServer

__all__ = ["Request", "StripeServer"]
