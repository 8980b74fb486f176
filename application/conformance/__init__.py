"""What every service promises, whoever made it: asked as the pipeline asks, told in words. `orderwright services check` and the tests run the same."""

from collections.abc import Mapping, Sequence

from orderwright.application.conformance.carrier import CARRIER
from orderwright.application.conformance.check import Check, CheckResult, examine
from orderwright.application.conformance.notifier import MAIL
from orderwright.application.conformance.payment import PAYMENT
from orderwright.application.conformance.risk import RISK
from orderwright.application.conformance.runner import CheckFailed, CheckRunner, Outside
from orderwright.application.conformance.warehouse import WAREHOUSE

PROMISES: Mapping[str, Sequence[Check]] = {
    "payment": PAYMENT,
    "carrier": CARRIER,
    "warehouse": WAREHOUSE,
    "mail": MAIL,
    "risk": RISK,
}
"""By the names that services have in the settings."""

__all__ = ["PROMISES", "Check", "CheckFailed", "CheckResult", "CheckRunner", "Outside", "examine"]
