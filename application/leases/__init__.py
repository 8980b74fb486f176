"""Leases that give one process exclusive ownership of a task, and partition balancing built on them."""
