"""Mutation tests: inject known bugs into the product and verify that the invariant checker detects them.

`catalogue.py` defines each bug as exact text replacements. For each bug, a patched copy of the product runs against
PostgreSQL and the simulator under the fault that exposes it (`*scenario*.py`), and the checker must report one of the
expected invariants. The same scenario must pass without the bug; otherwise the detection proves nothing.

Run `make mutants`, or see `python -m tests.faults.mutants --help`.
"""
