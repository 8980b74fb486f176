"""Conformance checks for customer notification (email) services."""

from orderwright.application.conformance.check import Check, CheckRunner
from orderwright.domain.outside import CustomerNotified, NotifyCustomer


def _email_request(runner: CheckRunner) -> NotifyCustomer:
    order = runner.new_order_id()
    return NotifyCustomer(
        key=f"{order}:notify:1:1",
        order_id=order,
        person=runner.person(),
        template="parcel_shipped",
        facts=(("tracking", "1Z999"),),
    )


MAIL = (
    Check("An email can be sent", lambda runner: runner.expect(_email_request(runner), CustomerNotified)),
    Check.idempotency("Sending an email is idempotent", _email_request),
    Check.authentication(_email_request),
)
