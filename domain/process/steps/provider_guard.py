"""Keep a job from acting at the wrong provider. `domain/process/providers` has the rules and the invariants."""

from collections.abc import Callable
from datetime import timedelta

from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain.errors import is_unknown_id
from orderwright.domain.fulfillment import RecordLabelVoided, StartStandDown
from orderwright.domain.payment import RecordExpiring
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    StepResult,
    after,
    on_fulfillment,
    on_payment,
    on_process,
)
from orderwright.domain.process.core.job_meanings import AwaitProvider, decode
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import is_open
from orderwright.domain.process.core.providers import (
    PAYMENT,
    ProviderAssigned,
    ProviderChangeDetected,
    describe_service,
)
from orderwright.domain.process.providers import waiting
from orderwright.domain.process.shipping.picking import end_last_poll
from orderwright.domain.process.steps.definitions import DEFINITIONS
from orderwright.domain.process.steps.manual_resolution import is_authorization

_AT_ONCE = timedelta(0)
_SHORT_WAIT = timedelta(seconds=5)
_MIN_RECHECK = timedelta(minutes=5)
_MAX_WAIT = timedelta(hours=1)

Begin = Callable[[OrderView, JobKey, Context], StepResult]


def begin_guarded(view: OrderView, key: JobKey, context: Context, begin: Begin) -> StepResult:
    """Start the job with `begin`, unless it must wait for one of the order's providers."""
    if isinstance(decode(key), AwaitProvider):
        return _end_waits(view, context)
    changes: Changes = ()
    for service in context.providers:
        # These two steps notice the change early: for a backorder, and for a parcel that is being picked.
        watches_payment = service == PAYMENT and key.step in {Step.ALLOCATE, Step.SHIP}
        is_watched = watches_payment and waiting.has_unfinished_work(view, service)
        if waiting.needs(view, key, service) or (is_watched and not waiting.waits_for(view, service)):
            if wait := _wait_for_provider(view, key, service, context):
                return wait
            changes += _assign(view, service, context)
    view = after(view, changes)
    result = _end_former_authorization(view, key, context)
    if result is None:
        result = _without_former_references(view, key, begin(view, key, context), context)
    return replace(result, changes=changes + result.changes)


def explain_rejected_token(
    view: OrderView, key: JobKey, response: outside.Answer | Exception, context: Context
) -> outside.Answer | Exception:
    """Return the response, or a decline that keeps the order open if the token may be that of the former gateway."""
    provider = context.providers.get(PAYMENT)
    if not (provider and provider.since and is_authorization(view, key)):
        return response
    is_for_edit = key.step is Step.SURCHARGE
    received_at = view.order.edits[key.part - 1].request.at if is_for_edit else view.placed.placed_at
    if received_at > provider.since + context.policy.authorization_life:  # until then, old checkouts arrive
        return response
    needs_new_method = view.payment.references() or view.order.former_tokens
    if needs_new_method and not is_for_edit:
        return (
            outside.PaymentDeclined(code="unknown_payment_method", hard=False) if is_unknown_id(response) else response
        )
    is_unknown = is_unknown_id(response)
    if isinstance(response, outside.PaymentDeclined) and received_at < provider.since:
        is_unknown = response.available is None and response.code != outside.MUST_ACT
    # With this code, staff check whether the customer has paid at the former gateway.
    return outside.PaymentDeclined(code=outside.PROVIDER_CHANGED, hard=False) if is_unknown else response


def _wait_for_provider(view: OrderView, key: JobKey, service: str, context: Context) -> StepResult | None:
    provider = context.providers[service]
    number = view.process.providers.of(service)
    if number in provider.numbers:
        return None
    is_undecided = not provider.is_decided(number) and waiting.has_used(view, service)
    if provider.is_configured and (is_undecided or not provider.numbers):
        return _compare_first(view, key, service)
    former = provider.names.get(number, f"provider {number}")
    if waiting.has_unfinished_work(view, service) and not waiting.is_released(view, service):
        detected = ProviderChangeDetected(
            service=service,
            former=former,
            current=provider.name,
            has_pending_call=bool(waiting.pending_keys(view, service)),
            at=context.now,
        )
        return StepResult(changes=on_process(view, detected), again_after=_AT_ONCE)
    if not waiting.pending_keys(view, service):
        return None
    if is_open(view, key) and waiting.service_of(view, key) == service:
        return StepResult(failed=_ask_former_provider(former))
    return StepResult(again_after=timedelta(minutes=1), wait_reason=f"a request to {former} has no result")


def _compare_first(view: OrderView, key: JobKey, service: str) -> StepResult:
    """Wait for the comparison. The service's own jobs do so in a call, so that its circuit breaker sees an outage."""
    if waiting.service_of(view, key) == service:
        return StepResult(request=outside.CompareProviders(service=service))
    reason = f"the worker is checking whether the {describe_service(service)} has changed"
    return StepResult(again_after=_SHORT_WAIT, wait_reason=reason)


def _assign(view: OrderView, service: str, context: Context) -> Changes:
    """Record that the order uses the worker's provider from now on, or uses it again."""
    provider = context.providers[service]
    is_same = view.process.providers.of(service) in provider.numbers
    if not provider.numbers or (is_same and service not in view.process.providers.changes):
        return ()
    leaves_provider = not is_same or (waiting.is_released(view, service) and not waiting.pending_keys(view, service))
    assigned = ProviderAssigned(
        service=service,
        number=min(provider.numbers),
        name=provider.name,
        former_references=waiting.references(view, service) if leaves_provider else (),
        at=context.now,
    )
    return on_process(view, assigned)


def _end_waits(view: OrderView, context: Context) -> StepResult:
    """End the waits for the providers that this worker has. Check the others again at growing intervals.

    These checks are a fallback, because a worker's start, a change of provider and a merge all make the job due.
    """
    changes: Changes = ()
    delay = _MAX_WAIT
    for service in waiting.awaited_services(view):
        provider = context.providers.get(service)
        number = view.process.providers.of(service)
        if provider and number in provider.numbers:
            changes += _assign(view, service, context)
        _, change = view.process.providers.changes[service]
        is_decided = provider is None or provider.is_decided(number)
        interval = max((context.now - change.at) / 10, _MIN_RECHECK)
        delay = min(delay, interval if is_decided else _SHORT_WAIT)
    return StepResult(changes=changes, again_after=delay)


def _is_former(view: OrderView, service: str, reference: str, context: Context) -> bool:
    provider = context.providers.get(service)
    return provider is not None and view.process.providers.of(service, reference) not in provider.numbers


def _end_former_authorization(view: OrderView, key: JobKey, context: Context) -> StepResult | None:
    """Replace an authorization that staff were asked to void, before goods leave under it."""
    payment = view.payment
    is_usable = payment.holds_money() and not payment.taken
    can_goods_leave = key.step is Step.SHIP or waiting.sends_goods(view, key)  # a pick can outlast the wait
    if not (is_usable and waiting.is_left_behind(view, payment.reference) and can_goods_leave):
        return None
    return StepResult(changes=on_payment(view, RecordExpiring(at=context.now)), again_after=_SHORT_WAIT)


def _without_former_references(view: OrderView, key: JobKey, result: StepResult, context: Context) -> StepResult:
    """Return the result, unless its request names something that another provider has issued."""

    def own_payments(references: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(reference for reference in references if not _is_former(view, PAYMENT, reference, context))

    match request := result.request:
        case outside.ReadPayments():
            return replace(result, request=replace(request, references=own_payments(request.references)))
        case outside.FindLostCalls():
            return replace(result, request=replace(request, payments=own_payments(request.payments)))
        case outside.CapturePayment() | outside.VoidPayment() | outside.RefundPayment():
            reference = request.authorization
        case outside.RefundLabel() | outside.HandOverParcel() | outside.TrackParcel():
            reference = request.tracking
        case outside.FollowPick() | outside.StandDownPick():
            reference = request.reference
        case _:
            return result
    service = waiting.service_of(view, key)
    if not _is_former(view, service, reference, context):
        return result
    provider = context.providers[service]
    number = view.process.providers.of(service, reference)
    if provider.is_configured and not provider.is_decided(number):
        return _compare_first(view, key, service)
    return _instead_of_request(view, key, result, provider.names.get(number, f"provider {number}"), context)


def _instead_of_request(view: OrderView, key: JobKey, result: StepResult, former: str, context: Context) -> StepResult:
    """Continue without the provider `former`, to which the result's request would have to go."""
    now = context.now
    if waiting.only_tracks(key):  # the query `job_counts` finds these jobs by their stored reason
        return StepResult(again_after=_MAX_WAIT, wait_reason=f"only the former carrier, {former}, can track the label")
    if key.step is Step.SHIP and view.fulfillments[key.part].picking:
        # The parcel can go to another service only after staff have cancelled its pick.
        changes = on_fulfillment(view, key.part, StartStandDown(at=now))
        return StepResult(changes=changes, failed="" if changes else f"ask {former}, and record the shipment")
    if key.step is Step.STAND_DOWN or is_open(view, key):
        return StepResult(changes=result.changes, failed=_ask_former_provider(former))
    if key.step is Step.SHIP:  # staff have recorded the boxes that left
        return StepResult(changes=end_last_poll(view, key, context))
    if key.step is Step.HAND_OVER:  # the parcel gets a new label
        return StepResult(changes=on_fulfillment(view, key.part, RecordLabelVoided(at=now)))
    response: outside.Answer = outside.Refused(code=outside.PROVIDER_CHANGED)
    if key.step is Step.DELIVER:  # staff have recorded the parcels that left
        response = outside.ParcelStatus(status="in_transit", at=now)
    conclude = DEFINITIONS[key.step].conclude
    assert conclude is not None  # noqa: S101 - the step has made a request
    concluded = conclude(after(view, result.changes), key, response, context)
    return replace(concluded, changes=result.changes + concluded.changes)


def _ask_former_provider(former: str) -> str:
    return f"this request belongs to the former provider, {former}; find out there what happened, and record that with `orderwright dlq resolve`"
