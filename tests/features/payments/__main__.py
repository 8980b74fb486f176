"""Search for sequences of payment actions that violate an invariant, or print the trace of one sequence."""

import argparse
import logging
import sys

from tests.kit.payments import accounts, scenario
from tests.kit.payments.histories import generate, generate_account, shrink, violation
from tests.kit.repetitions import REPETITIONS, describe_repetitions

MAX_SHRUNK = 20
"""Reducing a history takes seconds, so the search prints later failures in full."""

parser = argparse.ArgumentParser(prog="python -m tests.features.payments", description=__doc__)
parser.add_argument("history", nargs="?", help="print this history's actions, requests and events")
parser.add_argument("--seed", type=int, default=0, help="the first seed")
parser.add_argument("--count", type=int, default=1000, help="the number of seeds")
parser.add_argument("--edits", action="store_true", help="add order edits to the histories")
parser.add_argument("--clerk", action="store_true", help="add a clerk who follows the needs-attention list")
parser.add_argument("--terms", action="store_true", help="add an immediate capture or scheduled retries")
parser.add_argument("--accounts", action="store_true", help="use the model with cash on delivery and invoices")
arguments = parser.parse_args()
logging.getLogger("orderwright").setLevel(logging.CRITICAL)
run = accounts.run if arguments.accounts else scenario.run

if arguments.history:
    run(arguments.history, print)
else:
    failed = 0
    for seed in range(arguments.seed, arguments.seed + arguments.count):
        if arguments.accounts:
            history = generate_account(seed)
        else:
            history = generate(seed, edits=arguments.edits, clerk=arguments.clerk, terms=arguments.terms)
        if violation(history, run):
            failed += 1
            if failed <= MAX_SHRUNK:
                history = shrink(history, run)
            print(f"seed {seed}: {violation(history, run)}\n    {history}")
            sys.stdout.flush()
    print(describe_repetitions(REPETITIONS))
    print(f"{arguments.count - failed} seeds passed, {failed} failed")
    sys.exit(1 if failed else 0)
