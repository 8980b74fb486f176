"""Conformance checks for fraud risk services."""

from orderwright.application.back_office.conformance.check import Check, CheckRunner
from orderwright.domain.outside import AssessRisk, RiskVerdict


def _assessment_request(runner: CheckRunner) -> AssessRisk:
    order = runner.new_order_id()
    return AssessRisk(key=order, order_id=order, person=runner.person(), total=runner.money(1000), country="GB")


RISK = (
    Check("An order can be assessed", lambda runner: runner.expect(_assessment_request(runner), RiskVerdict)),
    Check.idempotency("Risk assessments are idempotent", _assessment_request),
    Check.authentication(_assessment_request),
)
