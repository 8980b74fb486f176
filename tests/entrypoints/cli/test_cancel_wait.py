"""`orders cancel --wait` says what it waits for, and above all if that is the person who reads it."""

from orderwright.domain import payment as payments
from orderwright.domain.process import StepFailed
from orderwright.domain.process.runs import Step
from orderwright.entrypoints.cli.order_actions import _describe_wait
from tests.domain.examples import NOON, an_order, eur
from tests.domain.views import APPROVED, having

ASKED = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(100), at=NOON)


def test_an_answer_that_is_still_to_come_is_named_by_its_key() -> None:
    assert _describe_wait("o1", having(an_order(), APPROVED, ASKED)) == "the outcome of o1:auth:1"


def test_a_dead_letter_is_named_with_the_command_that_shows_it() -> None:
    dead = StepFailed(step=Step.AUTHORIZE, part=0, ordinal=1, attempts=8, reason="no answer", at=NOON)
    said = "you: the outcome of `authorize` is unknown. See orderwright dlq list order=o1"
    assert _describe_wait("o1", having(an_order(), APPROVED, ASKED, dead)) == said
