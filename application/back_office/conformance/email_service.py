"""Conformance checks for customer notification (email) services."""

from msgspec.structs import replace

from orderwright.application.back_office.conformance.check import Check, CheckRunner
from orderwright.domain.outside import CustomerNotified, NotifyCustomer


def _email_request(runner: CheckRunner) -> NotifyCustomer:
    order = runner.new_order_id()
    return NotifyCustomer(
        key=f"{order}:notify:1:1",
        order_id=order,
        person=runner.person(),
        template="parcel_shipped",
        facts=(("tracking", "1Z999"), ("carrier", "UPS"), ("tracking_url", "https://carrier.example/1Z999")),
    )


def _send_new_amount(runner: CheckRunner) -> None:
    facts = (("amount", "1990"), ("currency", "EUR"))
    runner.expect(replace(_email_request(runner), template="amount_changed", facts=facts), CustomerNotified)


MAIL = (
    Check("An email can be sent", lambda runner: runner.expect(_email_request(runner), CustomerNotified)),
    Check("A new amount to pay can be sent", _send_new_amount),
    Check.idempotency("Sending an email is idempotent", _email_request),
    Check.authentication(_email_request),
)
