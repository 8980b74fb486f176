"""PostgreSQL adapters: event store, job queue, leases, read models and migrations."""
