"""Scenarios with custom steps."""

import shutil

from tests.faults.mutants.harness import Harness, make_order
from tests.kit.checker.expect import Expect
from tests.kit.custom_steps import logged_steps

IDLE_TIMEOUT_S = 9.0


def custom_steps(harness: Harness) -> Expect:
    """Let two orders wait for a step. Complete the step of one, and cancel the other."""
    shutil.copy(logged_steps.__file__, harness.directory)
    steps = "logged_steps:erp,logged_steps:engraving"
    harness.open("worker", "relay", "projector", settings={"custom_steps": steps})
    harness.receive("TEA", 9)
    orders = [make_order("W-1"), make_order("W-2")]
    for order in orders:
        order["ship_to"]["country"] = logged_steps.WAITING_COUNTRY
    harness.submit(orders)
    harness.wait_until(lambda: harness.count("CustomStepReturned") >= 2)
    harness.command("steps", "complete", "W-1", "erp")
    harness.cancel("W-2")
    harness.await_idle(closed=2, within_s=IDLE_TIMEOUT_S)
    return Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1)


SCENARIOS = (custom_steps,)
