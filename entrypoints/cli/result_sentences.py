"""The sentence that reports each applied command."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from orderwright.application.commands.result import CommandResult

SENTENCES = {
    "address": "the shipping address {was} changed",
    "adjust": "the stock {was} adjusted",
    "bounced": "{refund} {was} recorded as failed",
    "cancel": "the cancellation {was} requested",
    "cancel-incoming": "the incoming stock {was} cancelled",
    "collect": "the decision on the unpaid amount {was} recorded",
    "collected": "{parcel} {was} recorded as collected",
    "complete_step": "the outcome of the step {was} recorded",
    "delivery": "the outcome of {parcel} {was} recorded",
    "dismiss": "the problem {was} dismissed",
    "edit": "the edit {was} requested",
    "expect": "the expected delivery {was} recorded",
    "hold": "the order {was} put on hold",
    "parcel-details": "the shipping information of {parcel} {was} saved",
    "parcel-resolve": "the claim for {parcel} {was} settled",
    "payment-token": "the payment method {was} changed",
    "ready": "{parcel} {was} marked as ready for pickup",
    "receive": "the delivery {was} recorded",
    "refund": "{refund} {was} approved",
    "release": "the hold {was} released",
    "replacement-resolve": "the cancelled replacement {was} settled",
    "retry_step": "a retry of the step {was} requested",
    "return": "{return} {was} created",
    "return-approve": "{return} {was} approved",
    "return-cancel": "{return} {was} cancelled",
    "return-label": "a label for {return} {was} requested",
    "return-receive": "the receipt of {return} {was} recorded",
    "return-reject": "{return} {was} rejected",
    "return-settle": "{return} {was} settled",
    "settle": "the money owed {was} recorded as paid",
    "shipped": "the shipment of {parcel} {was} recorded",
    "short": "a shortage in {parcel} {was} recorded",
    "skip_step": "the step {was} skipped",
    "sync": "a payment sync {was} requested",
    "transfer": "the transfer {was} recorded",
    "unpacked": "{parcel} {was} marked as not packed",
    "withdraw": "the unpaid part of {refund} {was} withdrawn",
}
"""By the command's `operation`."""

_VARIANTS = {
    ("return", "ReturnApproved"): "{return} {was} created and approved",
    ("return-receive", "ReturnSettled"): "{return} {was} received and settled",
    ("shipped", "TrackingCorrected"): "the tracking information of {parcel} {was} corrected",
}
"""By operation and appended event."""


def applied_sentence(operation: str, result: "CommandResult", *, dry_run: bool) -> str:
    """Say what a command did or would do, and name the parcel, return and refund that it concerns."""
    variants = (_VARIANTS.get((operation, event)) for event in result.events)
    template = next(filter(None, variants), SENTENCES.get(operation, "the change {was} recorded"))
    effect = result.effect
    numbers = {"parcel": effect.parcel, "return": effect.return_number, "refund": effect.refund_number}
    names = {noun: f"{noun} {number}" if number else f"the {noun}" for noun, number in numbers.items()}
    sentence = template.format(was="would be" if dry_run else "was", **names)
    others = [names[noun] for noun, number in numbers.items() if number and f"{{{noun}}}" not in template]
    details = "; ".join(filter(None, (", ".join(others), str(effect))))
    return f"{sentence} ({details})" if details else sentence
