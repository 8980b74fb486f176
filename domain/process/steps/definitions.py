"""One definition per step. Dispatch, circuit breakers, retry policies, labels and manual resolution all read it."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from orderwright.domain.outside import Answer
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import RunKey, Step
from orderwright.domain.process.steps import (
    manual_answers,
    notifications,
    parcels,
    payments,
    picking,
    planning,
    refunds,
    termination,
)
from orderwright.domain.process.steps.context import Context, StepResult, parcel_stock


@dataclass(frozen=True, slots=True, kw_only=True)
class ManualResolution:
    """How an operator resolves a call whose outcome is unknown. `if_happened` and `if_not` explain the two cases."""

    answer: Callable[[OrderView, RunKey, str, Context], Answer]
    """Builds the service's answer from the reference that the operator entered."""
    if_happened: str
    if_not: str
    needs_reference: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class StepDefinition:
    """Everything about a step except when it runs, which depends on the other steps (`scheduling.py`)."""

    description: str
    """What the step does, for the CLI and the dashboard."""
    dependency: str | None = None
    """The external service that it calls. Selects the circuit breaker, the call pool and the default retry policy."""
    begin: Callable[[OrderView, RunKey, Context], StepResult]
    conclude: Callable[[OrderView, RunKey, Answer, Context], StepResult] | None = None
    """Records the service's answer. Required with a `dependency`."""
    stock_to_begin: Callable[[OrderView, Sequence[Warehouse]], set[str]] | None = None
    """The stock streams that the worker locks and loads for `begin`."""
    stock_to_conclude: Callable[[OrderView, int], set[str]] | None = None
    """The same for `conclude`, given the run's part."""
    runs_while_blocked: bool
    """Whether it may start while a dead-lettered run blocks the order, as compensations must."""
    failure_blocks_order: bool = True
    """Whether a dead-lettered run of this step blocks the order."""
    manual: ManualResolution | None = None
    """Required if the step records an intent before its call."""


DEFINITIONS: Mapping[Step, StepDefinition] = {
    Step.RISK: StepDefinition(
        description="judge the risk",
        dependency="risk",
        begin=payments.begin_risk,
        conclude=payments.conclude_risk,
        runs_while_blocked=False,
    ),
    Step.AUTHORIZE: StepDefinition(
        description="reserve the money",
        dependency="payment",
        begin=payments.begin_authorize,
        conclude=payments.conclude_authorize,
        runs_while_blocked=False,
        manual=ManualResolution(
            answer=manual_answers.authorized,
            if_happened="the customer's money is reserved",
            if_not="no money is reserved",
        ),
    ),
    Step.ALLOCATE: StepDefinition(
        description="plan which warehouse sends what",
        begin=planning.begin_allocate,
        stock_to_begin=planning.stock_to_allocate,
        runs_while_blocked=False,
    ),
    Step.LABEL: StepDefinition(
        description="buy a label",
        dependency="carrier",
        begin=parcels.begin_label,
        conclude=parcels.conclude_label,
        runs_while_blocked=False,
        manual=ManualResolution(
            answer=manual_answers.label_bought,
            if_happened="the carrier sold a label and will bill it",
            if_not="there is no label",
        ),
    ),
    Step.PICK: StepDefinition(
        description="ask the warehouse to send a parcel",
        dependency="warehouse",
        begin=picking.begin_pick,
        conclude=picking.conclude_pick,
        stock_to_conclude=parcel_stock,
        runs_while_blocked=False,
        manual=ManualResolution(
            answer=manual_answers.pick_accepted,
            if_happened="the warehouse sends the parcel",
            if_not="the warehouse knows nothing of it",
        ),
    ),
    Step.SHIP: StepDefinition(
        description="ask whether the warehouse has sent a parcel",
        dependency="warehouse",
        begin=picking.begin_ship,
        conclude=picking.conclude_ship,
        stock_to_conclude=parcel_stock,
        runs_while_blocked=True,
    ),
    Step.STAND_DOWN: StepDefinition(
        description="take a parcel out of work",
        dependency="warehouse",
        begin=picking.begin_stand_down,
        conclude=picking.conclude_stand_down,
        runs_while_blocked=True,
        manual=ManualResolution(
            answer=manual_answers.stood_down,
            if_happened="the warehouse does not send the parcel",
            if_not="the warehouse may still send it",
            needs_reference=False,
        ),
    ),
    Step.HAND_OVER: StepDefinition(
        description="give a parcel to the carrier",
        dependency="carrier",
        begin=parcels.begin_hand_over,
        conclude=parcels.conclude_hand_over,
        stock_to_conclude=parcel_stock,
        runs_while_blocked=False,
        manual=ManualResolution(
            answer=manual_answers.parcel_accepted,
            if_happened="the carrier has the parcel",
            if_not="the parcel is still in the warehouse",
        ),
    ),
    Step.CAPTURE: StepDefinition(
        description="take the money for a parcel",
        dependency="payment",
        begin=payments.begin_capture,
        conclude=payments.conclude_capture,
        runs_while_blocked=True,
        manual=ManualResolution(
            answer=manual_answers.captured,
            if_happened="the customer was charged",
            if_not="the customer was not charged",
        ),
    ),
    Step.DELIVER: StepDefinition(
        description="ask whether a parcel has arrived",
        dependency="carrier",
        begin=parcels.begin_deliver,
        conclude=parcels.conclude_deliver,
        runs_while_blocked=True,
        manual=ManualResolution(
            answer=manual_answers.delivered,
            if_happened="the parcel arrived",
            if_not="it is still under way",
            needs_reference=False,
        ),
    ),
    Step.NOTIFY: StepDefinition(
        description="write to the customer",
        dependency="mail",
        begin=notifications.begin_notify,
        conclude=notifications.conclude_notify,
        runs_while_blocked=True,
        failure_blocks_order=False,
    ),
    Step.CANCEL: StepDefinition(
        description="carry out the cancellation",
        begin=termination.begin_cancel,
        stock_to_begin=termination.stock_to_cancel,
        runs_while_blocked=True,
    ),
    Step.VOID: StepDefinition(
        description="give back the reserved money",
        dependency="payment",
        begin=payments.begin_void,
        conclude=payments.conclude_void,
        runs_while_blocked=True,
        manual=ManualResolution(
            answer=manual_answers.voided,
            if_happened="the reserved money was given back",
            if_not="the money is still reserved",
        ),
    ),
    Step.REFUND: StepDefinition(
        description="give money back",
        dependency="payment",
        begin=refunds.begin_refund,
        conclude=refunds.conclude_refund,
        runs_while_blocked=True,
        failure_blocks_order=False,
        manual=ManualResolution(
            answer=manual_answers.refunded,
            if_happened="the customer has the money back",
            if_not="the customer still waits for it",
        ),
    ),
    Step.REFUND_LABEL: StepDefinition(
        description="get the price of a label back",
        dependency="carrier",
        begin=parcels.begin_refund_label,
        conclude=parcels.conclude_refund_label,
        runs_while_blocked=True,
        manual=ManualResolution(
            answer=manual_answers.label_refunded,
            if_happened="the label was refunded",
            if_not="the label is still to be paid",
            needs_reference=False,
        ),
    ),
    Step.EXPIRE: StepDefinition(
        description="end a wait",
        begin=termination.begin_expire,
        runs_while_blocked=True,
    ),
    Step.CLOSE: StepDefinition(
        description="close the order",
        begin=termination.begin_close,
        runs_while_blocked=False,
    ),
}

DEPENDENCY: Mapping[Step, str] = {step: one.dependency for step, one in DEFINITIONS.items() if one.dependency}
"""The external service that each step calls; steps that call none are absent."""


def is_payment(step: Step) -> bool:
    """Whether the step calls the payment gateway."""
    return DEFINITIONS[step].dependency == "payment"
