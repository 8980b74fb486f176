"""Comparison with Celery and DBOS on the same orders, steps, events and gateways (`make bench-peers`)."""
