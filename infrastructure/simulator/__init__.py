"""A simulator of the external payment, carrier, warehouse, email and fraud risk services.

It runs as an HTTP server or inside the calling process. It stands in for third-party systems, so it imports neither
Orderwright's domain model nor its service adapters. It records each operation in its own SQLite database before
responding, and tests can compare those records with Orderwright's event log. It can also inject reproducible faults,
such as lost responses.
"""

from orderwright.infrastructure.simulator.server import SimulatorConfig, serve
from orderwright.infrastructure.simulator.settings import Behavior, Faults, Latency

__all__ = ["Behavior", "Faults", "Latency", "SimulatorConfig", "serve"]
