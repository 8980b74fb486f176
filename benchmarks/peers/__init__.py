"""Comparison with Celery, DBOS and Temporal on the same orders, steps, events and gateways (`make bench-peers`)."""
