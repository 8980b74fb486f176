"""Let an operator record an outcome that Orderwright cannot determine automatically.

This applies to external service calls with an unknown result, and to parcels that are stuck in transit.

A call that succeeded gets the same events as with a successful response. After a call that had no effect, the operator
can cancel the order, or retry the call with a new idempotency key. `DeadLetterManager.resolve` records that only if the
request can no longer arrive.
"""

from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.personal import Note, NoteEncryptor, plaintext_note
from orderwright.domain.process.core.context import Context, StepResult, on_payment
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.manual_responses import MANUAL, captured
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import is_open
from orderwright.domain.process.steps.definitions import DEFINITIONS


def resolve_manually(  # noqa: PLR0913 - the operator's report and its context
    view: OrderView,
    key: JobKey,
    happened: bool,  # noqa: FBT001 - the operator's yes/no decision
    reference: str,
    context: Context,
    *,
    taken: bool = False,
    encrypt_note: NoteEncryptor = plaintext_note,
) -> StepResult:
    """Record whether a call succeeded. Raises `CommandRefused` if the job cannot be resolved this way.

    `reference` is the service's ID for the operation. `taken` means that an authorization was also captured
    immediately. For a rejected refund, `reference` is free text about how it was paid, so it is stored as a note.
    """
    if taken and not is_authorization(view, key):
        raise CommandRefused(
            "omit the `captured` option: it applies only when the failed step is a payment authorization",
            field="taken",
        )
    if is_rejected_refund(view, key):
        return _settle_refund(view, key, happened, encrypt_note(view.placed.person.owner, reference), context)
    step = DEFINITIONS[key.step]
    if step.manual is None or step.conclude is None or not can_resolve(view, key):
        raise CommandRefused(
            f"{key}: there is no result to record, because this step has no pending external call; retry or discard "
            "the dead letter instead"
        )
    if happened:
        if not reference.strip() and step.manual.needs_reference:
            raise CommandRefused(
                "enter the external service's reference for the operation, such as the payment ID or the "
                "tracking number",
                field="reference",
            )
        build_response = captured if taken else step.manual.build_response
        return step.conclude(view, key, build_response(view, key, reference.strip(), context), context)
    return StepResult(changes=step.manual.record_not_done(view, key, reference.strip(), context))


def is_authorization(view: OrderView, key: JobKey) -> bool:
    """Return whether the job authorizes the order's payment or that of an edit."""
    surcharge = view.payment.surcharges.get(key.part) if key.step is Step.SURCHARGE else None
    return surcharge.open == "authorize" if surcharge else key.step is Step.AUTHORIZE


def is_rejected_refund(view: OrderView, key: JobKey) -> bool:
    """Return whether the job is for a refund that is still owed and has no pending call, as after a rejection."""
    if key.step is not Step.REFUND or is_open(view, key):
        return False
    return any(share.ordinal == key.ordinal and share.is_unsent() for _, _, share in view.payment.shares())


def _settle_refund(view: OrderView, key: JobKey, happened: bool, note: Note, context: Context) -> StepResult:  # noqa: FBT001 - see above
    """Record that the refund was paid outside the gateway, for example by bank transfer."""
    if not happened:
        raise CommandRefused(
            "this refund is already recorded as not paid, because the payment gateway rejected it. To send the "
            "refund again, retry the dead letter. To cancel the refund, use `orderwright payments withdraw`"
        )
    number, parcel, _ = view.payment.share_of(key.ordinal)
    settle = payments.SettleRefund(
        number=number, fulfillment_id=parcel, how="elsewhere", by=MANUAL, note=note, at=context.now
    )
    return StepResult(changes=on_payment(view, settle))


def can_resolve(view: OrderView, key: JobKey) -> bool:
    """Return whether the job has a pending external call or tracks a parcel in transit."""
    parcel = view.fulfillments.get(key.part)
    return is_open(view, key) or (key.step is Step.DELIVER and parcel is not None and parcel.under_way())
