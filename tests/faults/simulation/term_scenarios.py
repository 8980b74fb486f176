"""Derive the payment terms of a simulated order, and the bank's responses to its attempts."""

from typing import Any

from tests.faults.simulation.scenario import Scenario
from tests.faults.simulation.seeded_random import seeded_rng

SCHEDULES = ([1], [1, 3, 7], [1, 2, 3, 4], [2, 30])
SOFT_DECLINE = "insufficient_funds"
LAST_RESPONSES = ("", "", "", "stolen_card", "do_not_try_again", "customer_must_act")


def terms_of(scenario: Scenario, order_id: str) -> dict[str, Any]:
    """Return the fields of the order's `payment` besides its token."""
    rng = seeded_rng(scenario.seed, "terms", order_id)
    terms = {"capture": "immediate", "retry_days": rng.choice(SCHEDULES)}
    return {name: value for name, value in terms.items() if rng.random() < scenario.terms_share}


def decline_code(scenario: Scenario, order_id: str, attempt: int) -> str:
    """Return the code with which the bank declines this attempt of an order with retries, or an empty string."""
    if "retry_days" not in terms_of(scenario, order_id):
        return ""
    rng = seeded_rng(scenario.seed, "declines", order_id)
    codes = [*[SOFT_DECLINE] * rng.choice([0, 0, 1, 1, 2, 3, 6]), rng.choice(LAST_RESPONSES)]
    return codes[attempt - 1] if attempt <= len(codes) else ""
