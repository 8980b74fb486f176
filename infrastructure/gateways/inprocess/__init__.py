"""Fake external services, such as the payment gateway and carrier, that need no network.

`InProcessServices` simulates realistic behavior, including declined payments and failures. `StatelessServices` always
succeeds, so that benchmarks measure only Orderwright's own overhead.
"""

from orderwright.infrastructure.gateways.inprocess.services import InProcessServices
from orderwright.infrastructure.gateways.inprocess.stateless_fakes import StatelessServices

__all__ = ["InProcessServices", "StatelessServices"]
