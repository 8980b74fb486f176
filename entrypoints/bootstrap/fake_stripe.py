"""The fake Stripe server, for the demo."""

from orderwright.infrastructure.simulator.stripe.request_handler import Request
from orderwright.infrastructure.simulator.stripe.server import StripeServer

__all__ = ["Request", "StripeServer"]
