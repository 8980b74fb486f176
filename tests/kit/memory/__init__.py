"""In-memory fakes of the event store, job queue, lease, circuit breaker, settings and dead letter ports.

They pass the same contract tests (`tests/kit/contracts`) as the PostgreSQL adapters, so tests and simulations can rely on
the same behavior. The ports document the methods.
"""
