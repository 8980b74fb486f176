"""Describe how an operator can resolve a dead letter (a failed job or rejected message)."""

from collections.abc import Mapping

from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord
from orderwright.application.pipeline.ports.outgoing_webhooks import WEBHOOK_QUEUE
from orderwright.application.pipeline.queries.job_descriptions import describe_job
from orderwright.domain.id_encoding import decode_id, shell_quote_id
from orderwright.domain.process import steps
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.custom_steps.progress import task_of
from orderwright.domain.process.payments.earlier_refunds import awaits_decision
from orderwright.domain.process.steps.definitions import DEFINITIONS, ManualResolution
from orderwright.domain.process.steps.manual_resolution import is_authorization, is_rejected_refund
from orderwright.domain.values import format_money


def advice(record: DeadLetterRecord, orders: Mapping[str, LoadedOrder]) -> str:
    """Return the operator's options for this dead letter, each with its CLI command."""
    if record.origin == WEBHOOK_QUEUE and not record.is_erased:
        return _WEBHOOK.format(id=record.id)
    if record.run is None and record.is_erased:
        return _ERASED.format(id=record.id)
    if record.run is None:
        return (_MESSAGE if record.has_full_body else _TRUNCATED).format(id=record.id)
    view = orders[record.run.order_id].view
    if view.order.placed is None:
        return _NO_ORDER.format(id=record.id)
    return _job_advice(record, record.run, view)


def custom_step_options(view: OrderView, job: JobKey) -> str:
    """Return the commands that end a failed job of a custom step without a retry. Empty for other jobs."""
    task = task_of(view, job) if job.step in {Step.CUSTOM, Step.UNDO} else None
    if task is None:
        return ""
    order = shell_quote_id(job.order_id)
    parcel = f" --parcel {task.parcel}" if task.parcel else ""
    skip = f"orderwright steps skip {order} {task.step.name}{parcel} --reason <why>"
    return skip if job.step is Step.UNDO or not view.can_cancel() else f"{skip}, or orderwright orders cancel {order}"


def _job_advice(record: DeadLetterRecord, job: JobKey, view: OrderView) -> str:
    if awaits_decision(view, job[1:]):
        number, _, _ = view.payment.share_of(job.ordinal)
        return _POSSIBLE_REPETITION.format(id=record.id, order=shell_quote_id(job.order_id), number=number)
    if is_rejected_refund(view, job):
        return _REFUND.format(id=record.id)
    if options := custom_step_options(view, job):
        return _CUSTOM_STEP.format(id=record.id, job=describe_job(view, job), options=options)
    manual = DEFINITIONS[job.step].manual
    if manual and steps.can_resolve(view, job):
        return _unknown_outcome_advice(record, job, view, manual)
    cancel = f", and cancel the order: orderwright orders cancel {shell_quote_id(job.order_id)}"
    return _JOB.format(id=record.id) + (cancel if view.can_cancel() else "")


def _unknown_outcome_advice(record: DeadLetterRecord, job: JobKey, view: OrderView, manual: ManualResolution) -> str:
    operation = view.payment.open
    amount = f" of {format_money(operation.amount)}" if operation and operation.amount else ""
    key = f" The idempotency key was {operation.key}." if operation else ""
    if job.step is Step.SURCHARGE:
        surcharge = view.payment.surcharges[job.part]
        amount = f" of {format_money(surcharge.amount)}"
        key = f" The idempotency key was {surcharge.open_key}."
    return _UNKNOWN_OUTCOME.format(
        id=record.id,
        order=decode_id(job.order_id),
        step=job.step.value,
        about=amount,
        key=key,
        did=manual.if_happened,
        did_not=manual.if_not,
        taken=_CAPTURED_AT_CHECKOUT if is_authorization(view, job) else "",
    )


_CAPTURED_AT_CHECKOUT = "  If your checkout captured the payment immediately, add --captured.\n"
_UNKNOWN_OUTCOME = """The outcome of the {step}{about} for order {order} is unknown: \
the request was sent, but no valid response arrived.{key}
- If it happened, {did}. Look it up at the external service and record it:
    orderwright dlq resolve {id} --happened --reference <the service's ID for it> --reason <how you know>
{taken}- If it did not, {did_not}. Record that. The worker keeps the idempotency key while the request may still arrive:
    orderwright dlq resolve {id} --did-not-happen --reason <how you know>
- If you cannot tell, retry. The worker looks up the key first and resends only if the service has no record of it:
    orderwright dlq retry {id} --reason <why now>
This order starts no new steps until then. Other orders are not affected."""
_REFUND = """The customer has not received this refund. To retry it with a new idempotency key:
    orderwright dlq retry {id} --reason <what changed>
If you refunded it another way, such as by bank transfer, record that:
    orderwright dlq resolve {id} --happened --reference <the transfer> --reason <how you know>
The rest of the order is not affected."""
_POSSIBLE_REPETITION = """This refund was not sent, because an earlier refund may be for the same goods.
If it is, pay only the difference:
    orderwright payments decide {order} refund-{number} --earlier-refunds deduct
Only if the customer is owed both refunds, send this one:
    orderwright dlq retry {id} --reason <what each refund is for>"""
_JOB = """Fix the cause, then run: orderwright dlq retry {id} --reason <what changed>
If it can never succeed: orderwright dlq discard {id} --reason <why>"""
_CUSTOM_STEP = """The worker failed to {job}.
Fix the cause, then repeat the call with the same key: orderwright dlq retry {id} --reason <what changed>
If it can never succeed: {options}"""
_NO_ORDER = "There is no such order, so nothing can be retried: orderwright dlq discard {id} --reason <why>"
_ERASED = "The message was erased with a customer's personal data: orderwright dlq discard {id} --reason <why>"
_TRUNCATED = (
    "The message is truncated. Ask the sender to resubmit it, then: orderwright dlq discard {id} --reason <why>"
)
_WEBHOOK = """The endpoint did not accept this outgoing webhook.
To resend it after fixing the receiver: orderwright dlq retry {id} --reason <what changed>
To discard it: orderwright dlq discard {id} --reason <why>"""
_MESSAGE = """To resend it unchanged: orderwright dlq retry {id} --reason <what changed>
To correct its body: orderwright dlq edit {id} --reason <what is corrected>
To discard it: orderwright dlq discard {id} --reason <why>"""
