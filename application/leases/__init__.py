"""Leases (locks that expire), used to give a task to exactly one process and to divide work among processes."""
