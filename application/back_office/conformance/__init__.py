"""Conformance checks, which test that an external service behaves as the pipeline requires.

The checks call a service the way the pipeline does. Both `orderwright services check` and the test suite run them.
"""

from collections.abc import Mapping, Sequence

from orderwright.application.back_office.conformance.carrier import CARRIER
from orderwright.application.back_office.conformance.check import Check, CheckResult, CheckRunner, run_checks
from orderwright.application.back_office.conformance.email_service import MAIL
from orderwright.application.back_office.conformance.payment import PAYMENT
from orderwright.application.back_office.conformance.risk import RISK
from orderwright.application.back_office.conformance.warehouse import WAREHOUSE

CHECKS: Mapping[str, Sequence[Check]] = {
    "payment": PAYMENT,
    "carrier": CARRIER,
    "warehouse": WAREHOUSE,
    "mail": MAIL,
    "risk": RISK,
}
"""The checks for each service, keyed by its name in the settings."""

__all__ = ["CHECKS", "Check", "CheckResult", "CheckRunner", "run_checks"]
