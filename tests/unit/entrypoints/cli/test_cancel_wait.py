"""`orders cancel --wait` reports what it is waiting for, including operator action."""

from orderwright.domain import payment as payments
from orderwright.domain.process import StepFailed
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.cli.order_actions import _describe_wait
from tests.kit.orders import NOON, an_order, eur
from tests.kit.views import APPROVED, view_after

AUTHORIZATION_STARTED = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(100), at=NOON)


def test_pending_operation_is_reported_by_its_idempotency_key() -> None:
    assert _describe_wait("o1", view_after(an_order(), APPROVED, AUTHORIZATION_STARTED)) == "the outcome of o1:auth:1"


def test_dead_letter_is_reported_with_the_command_that_lists_it() -> None:
    dead = StepFailed(step=Step.AUTHORIZE, part=0, ordinal=1, attempts=8, reason="no answer", at=NOON)
    expected = "an operator: the outcome of `authorize` is unknown. See orderwright dlq list order=o1"
    assert _describe_wait("o1", view_after(an_order(), APPROVED, AUTHORIZATION_STARTED, dead)) == expected
