"""Deterministic simulation testing: runs the production code in one thread against simulated infrastructure.

Time, the database, the broker and the external services are simulated. A seed determines all scheduling and all faults,
so a failure can be reproduced with `python -m tests.faults.simulation --seed 123 --trace`.

`scenario` derives the orders and faults from a seed, `world` connects the components, and `run` executes them on the
`scheduler`. `oracle` checks invariants after every commit, and `final_checks` at the end. `mutations` injects bugs to
verify that these checks detect them.
"""
