"""Independent invariant checker: verifies a test run from its recorded data and shares no code with the product.

The checker reads the client history, the database, the gateway ledger, the observer's samples and the logs. It replays
the events with its own rules and reports whether each invariant (K1 to K46) holds.

See `python -m tests.kit.checker --help` and, for the observer, `python -m tests.kit.checker.observer --help`. `test_golden.py`
proves that a violation of every invariant is detected.
"""
