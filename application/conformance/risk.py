"""What a risk service promises."""

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.common import guard, once
from orderwright.application.conformance.runner import CheckRunner
from orderwright.domain.outside import AssessRisk, RiskVerdict


def _order(trial: CheckRunner) -> AssessRisk:
    order = trial.order()
    return AssessRisk(key=order, order_id=order, person=trial.person(), total=trial.money(1000), country="GB")


def _judges(trial: CheckRunner) -> None:
    trial.expect(_order(trial), RiskVerdict)


RISK = (
    Check("An order is judged", _judges),
    once("The judgment stands, however often it is asked for", _order),
    guard(_order),
)
