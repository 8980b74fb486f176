"""What a service that writes to customers promises."""

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.common import guard, once
from orderwright.application.conformance.runner import CheckRunner
from orderwright.domain.outside import CustomerNotified, NotifyCustomer


def _letter(trial: CheckRunner) -> NotifyCustomer:
    order = trial.order()
    return NotifyCustomer(
        key=f"{order}:notify:1:1",
        order_id=order,
        person=trial.person(),
        template="parcel_shipped",
        facts=(("tracking", "1Z999"),),
    )


def _writes(trial: CheckRunner) -> None:
    trial.expect(_letter(trial), CustomerNotified)


MAIL = (
    Check("A letter is sent", _writes),
    once("It is one letter, however often the same key asks", _letter),
    guard(_letter),
)
