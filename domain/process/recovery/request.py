"""After a database restore, build the request that asks the providers for the calls that the order's events lack."""

import re
from collections.abc import Iterable, Iterator

from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.domain.process.core.context import Context, StepResult
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.processing_settings import Policy
from orderwright.domain.process.core.restore import Restore
from orderwright.domain.process.payments.capture_amounts import value_ordered
from orderwright.domain.streams import fulfillment_id, subject_of_key

_KEY = re.compile(
    r"(?P<series>[^:+]+(?::auth|:void|:surcharge-\d{1,3}:(?:auth|capture|void)|:return:\d+:label|(?:\+[es]\d+)?\+\d+:"
    r"(?:capture|refund:\d+|label|label-refund|pick|stand-down|scan))):(?P<ordinal>\d{1,9})",
    re.ASCII,
)
"""An idempotency key of a call with a side effect, such as `A1+2:label:1`: a series of calls, and the ordinal in it."""


def begin_recover(view: OrderView, key: JobKey, context: Context) -> StepResult:
    if context.restore is None:
        raise Poison(f"{key}: the database has no record of a restore; run `orderwright recover`")
    return StepResult(request=lookup_request(view, context.restore, context.policy))


def lookup_request(view: OrderView, restore: Restore, policy: Policy) -> outside.FindLostCalls:
    """Describe the calls that the order can have made since its last recorded event."""
    placed = view.placed
    payment = view.payment
    parcels = {number: parcel for number, parcel in view.fulfillments.items() if not parcel.stood_down}
    ids = [fulfillment_id(view.order_id, number) for number in parcels]
    all_ids = [fulfillment_id(view.order_id, number) for number in view.fulfillments]  # a withdrawn one may have left
    captures = {**payment.captured, **payment.external_captures}
    unsent_refunds = [share.ordinal for _, _, share in payment.shares() if share.is_unsent()]
    prepaid = [fulfillment_id(view.order_id, 0), *ids] if payment.taken else []  # the checkout captured the payment
    surcharges = {item.reference for item in payment.surcharges.values()}
    edit = view.order.editing
    next_edit = len(view.order.edits) + 1 if view.has_unshipped_goods() else 0
    return outside.FindLostCalls(
        key=f"{view.order_id}:recover",
        order_id=view.order_id,
        person=placed.person,
        restored_at=restore.at,
        next_ordinals=dict(_next_ordinals(view)),
        due=value_ordered(view, original=True),
        tokens=view.order.payment_tokens(),
        payments=tuple(sorted(payment.references(), key=lambda reference: reference not in surcharges)),  # edits first
        uncaptured=() if payment.taken else tuple(parcel for parcel in all_ids if not payment.is_paid(parcel)),
        captured=tuple(dict.fromkeys([*(key for key, amount in captures.items() if amount.amount), *prepaid])),
        refund_ordinals=(*unsent_refunds, payment.refund_runs + 1),
        parcels=tuple(
            outside.ParcelToCheck(
                number=number,
                tracking=(parcel.followed and parcel.tracking) or "",
                pick=parcel.pick,
                service_name=parcel.service_name(),
            )
            for number, parcel in parcels.items()
            if not parcel.handed_over
        ),
        next_parcel=max(view.fulfillments, default=0) + 1 if view.has_unshipped_goods() else 0,
        next_return=len(view.returns.by_number) + 1 if view.handed_over() else 0,
        sender=next(sender for sender in ("carrier", "person", policy.sender) if sender in policy.senders()),
        staff_buy_labels=any(item.sender == "person" and item.buys_label for item in policy.warehouse_setups.values()),
        next_edit=edit.number if edit else next_edit,
        edit_token=edit.token if edit else "",
        read_payments=policy.sync_payments,
        lost_period=None if restore.confirmed else (restore.since, restore.at),
        listed=restore.listed.get(view.order_id, ()),
        payments_listed=restore.payments_listed,
        controls=dict(restore.controls) if restore.outlasts_keys(policy) else {},
    )


def unrecorded(view: OrderView, keys: Iterable[str], captures: Iterable[str]) -> set[str]:
    """Return those of the order's idempotency keys that have no recorded result. Ignore foreign keys.

    `captures` are the keys of successful captures. One of them is also lost if its repetition was recorded as rejected.
    """
    first_without_result = dict(_next_ordinals(view))
    matches = filter(None, (_KEY.fullmatch(key) for key in keys if key not in view.payment.reserved_keys))
    rejected = {key for key in captures if subject_of_key(key) in view.payment.capture_failed}
    later = {match[0] for match in matches if int(match["ordinal"]) >= first_without_result.get(match["series"], 1)}
    return later | (rejected - view.payment.reserved_keys)


def _next_ordinals(view: OrderView) -> Iterator[tuple[str, int]]:
    """Yield each series of idempotency keys that the order has used, with its first ordinal that has no result."""
    payment = view.payment
    order_id = view.order_id
    call_counts = {f"{order_id}:auth": payment.authorizations, f"{order_id}:void": payment.voids}
    call_counts |= {f"{parcel}:capture": count for parcel, count in payment.captures.items()}
    call_counts |= {f"{parcel}:refund:{share.ordinal}": share.tries for _, parcel, share in payment.shares()}
    call_counts |= {key.rpartition(":")[0]: 1 for item in payment.surcharges.values() for key in item.ended}
    pending = {payment.open.key} if payment.open else set()
    for number, parcel in view.fulfillments.items():
        counts = {
            "label": parcel.labels,
            "label-refund": parcel.label_refunds,
            "pick": parcel.picks,
            "stand-down": parcel.stand_downs,
            "scan": parcel.hand_overs,
        }
        call_counts |= {f"{fulfillment_id(order_id, number)}:{kind}": count for kind, count in counts.items()}
        if parcel.open:
            pending.add(parcel.open_key)
    for number, item in view.returns.by_number.items():
        call_counts[f"{order_id}:return:{number}:label"] = item.label.calls
        if item.label.open:
            pending.add(item.label.open.key)
    for series, count in call_counts.items():
        yield series, count if f"{series}:{count}" in pending else count + 1
