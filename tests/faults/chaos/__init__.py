"""Chaos tests: inject faults into real processes, then verify the invariants with `tests.kit.checker`."""
