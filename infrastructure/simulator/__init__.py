"""Fake payment, carrier, warehouse, email and risk services, over HTTP (`server`) or in-process (`embedded`).

They represent third-party systems, so they import neither the domain nor the gateways. They keep their own SQLite
ledger, which a checker can compare with the event log. The server responds only after the ledger row is on disk.
Faults (lost responses, errors after acting, expired keys) are seeded and can be switched on at run time.

    request -> router (validation) -> batch_processor (idempotency) -> payments, carrier, warehouse, risk_and_email
"""

from orderwright.infrastructure.simulator.behavior import Behavior, Faults, Latency
from orderwright.infrastructure.simulator.server import SimulatorConfig, serve

__all__ = ["Behavior", "Faults", "Latency", "SimulatorConfig", "serve"]
