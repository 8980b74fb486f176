"""Comparison with PGQueuer, Celery, DBOS and Temporal on the same orders, events and services (`make bench-peers`)."""
