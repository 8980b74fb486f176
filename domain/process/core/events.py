"""Events that record the progress of order processing, for example that a step failed or was retried.

Stored events must stay readable, so never rename a class or a field. For other changes, see .github/extending.md.
"""

from datetime import date, datetime
from enum import StrEnum
from typing import Literal

from orderwright.domain.custom_steps.events import CustomStepEvent
from orderwright.domain.event import TimelineEvent
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.personal import Note
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.providers import ProviderEvent
from orderwright.domain.process.core.shop_connection import ShopEvent
from orderwright.domain.returns.events import EarlierRefunds
from orderwright.domain.shipping import describe_cost
from orderwright.domain.stored_text import stored_text
from orderwright.domain.text import Text
from orderwright.domain.values import Money, Units

Debt = Literal["outside", "overpayment", "external_refund"]
"""Why the shop owes money: an outside payment must be returned, the customer overpaid, or an external refund failed."""


class StepSucceeded(TimelineEvent, frozen=True, kw_only=True):
    """A step with no event of its own, such as sending an email, finished. `detail` holds its result."""

    step: Step
    part: int
    ordinal: int
    detail: str
    at: datetime

    def unsent_reason(self) -> str:
        """Return the error code if this is an email that was not sent, else ""."""
        if self.step is not Step.NOTIFY or not self.detail.startswith("refused ("):
            return ""
        return self.detail.removeprefix("refused (").removesuffix(")")

    def had_no_mail_service(self) -> bool:
        """Return whether this result comes from `mail_service = "none"`, which reports success without sending."""
        return self.step is Step.NOTIFY and self.detail.startswith("none:")

    def email_rejection(self) -> str:
        """Return the error code if this is a rejected email, else "". A missing address or opt-in is no rejection."""
        code = self.unsent_reason()
        return "" if code in {"no_address", "not_enabled"} else code

    def _summary(self) -> str:
        if code := self.unsent_reason():
            return f"customer email not sent ({code})"
        if self.step is Step.DELIVER:
            return f"the carrier has not scanned the label of parcel {self.part}"
        return "customer email processed" if self.step is Step.NOTIFY else f"{_format_job(self)} done"


class StepFailed(TimelineEvent, frozen=True, kw_only=True):
    """A step failed permanently, and the worker created a dead letter.

    The job stays in the job queue, and an operator can retry it. `unknown` is true if the step's call to an external
    service may have taken effect. Older events lack this field, and it defaults to false. `is_permanent` is true if
    the same request would fail again, for example because the service rejected it or has stored an error for its key.
    """

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    attempts: int
    reason: str
    at: datetime
    unknown: bool = False
    is_permanent: bool = False

    def _summary(self) -> str:
        return f"{_format_job(self)} failed after {format_count(self.attempts, 'attempt')}"


class StepRetried(TimelineEvent, frozen=True, kw_only=True):
    """An operator retried a dead-lettered step."""

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"{_format_job(self)} retried manually"


class StepDiscarded(TimelineEvent, frozen=True, kw_only=True):
    """An operator discarded a dead-lettered step.

    The order stays blocked until an operator cancels the order, resolves the step manually or restores the step.
    """

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"{_format_job(self)} discarded manually"


class StepRestored(TimelineEvent, frozen=True, kw_only=True):
    """An operator returned a discarded step to the dead-letter queue."""

    SCHEMA = 2

    step: Step
    part: int
    ordinal: int
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"{_format_job(self)} restored manually"


class ServiceMessageReceived(TimelineEvent, frozen=True, kw_only=True):
    """A service or a custom step answered this job's call with free text, such as an error message.

    The text may contain personal data, so other events and the job's error have `[encrypted note]` in its place.
    """

    step: Step
    part: int
    ordinal: int
    note: Note
    at: datetime

    def _summary(self) -> str:
        if self.step is Step.CUSTOM:
            return "a custom step reported an error or a reason"
        return f"message in the response to {_format_job(self)}"


class LabelRateRefused(TimelineEvent, frozen=True, kw_only=True):
    """A carrier quoted `service` at `price`, but refused the purchase with `code`.

    The label was bought from `carrier` for `cost` instead. An amount of zero is unknown. `number` is that of the parcel,
    or of the return if `is_return` is true.
    """

    number: int
    is_return: bool
    service: str
    price: Money
    code: str
    carrier: str
    cost: Money
    at: datetime

    def subject(self) -> str:
        """Return what the label is for, such as `parcel 1`."""
        return f"{'return' if self.is_return else 'parcel'} {self.number}"

    def _summary(self) -> str:
        refused = Text(f"{self.service} (", describe_cost(self.price), f") refused {self.subject()} ({self.code})")
        return Text(refused, f"; bought from {self.carrier} (", describe_cost(self.cost), ")")


class EmailResendRequested(TimelineEvent, frozen=True, kw_only=True):
    """Staff asked to send the email of the `notify` job with this `part` and `ordinal` again."""

    part: int
    ordinal: int
    by: str
    at: datetime

    def _summary(self) -> str:
        return "customer email queued again"


class DelayEmailPrepared(TimelineEvent, frozen=True, kw_only=True):
    """The worker is about to send the delay email. Every attempt states these backordered `units` and this date."""

    units: tuple[Units, ...]
    expected_on: date | None
    at: datetime

    def _summary(self) -> str:
        return Text(
            "delay email prepared, ", Text("stock expected on ", self.expected_on) if self.expected_on else "no date"
        )


class AmountNoticePrepared(TimelineEvent, frozen=True, kw_only=True):
    """What the customer still has to pay has changed to `amount`. A worker emails it, unless it changes again first."""

    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text("email prepared, ", self.amount, " still to pay")


class AttentionDismissed(TimelineEvent, frozen=True, kw_only=True):
    """An operator removed an item from the needs-attention list without resolving it."""

    item: str
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"{self.item} dismissed from the needs-attention list"


class BankDetailsRecorded(TimelineEvent, frozen=True, kw_only=True):
    """Staff said how the bank statement lists the payment that the same command recorded.

    `note` is the bank reference, which can name the payer. Either it or `bank_date` can be empty.
    """

    bank_date: date | None
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return f"bank date {self.bank_date} recorded" if self.bank_date else "bank reference recorded"


class CommentAdded(TimelineEvent, frozen=True, kw_only=True):
    """A staff member commented on the order. The comment is for other staff and does not affect processing."""

    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return "comment added"


class ShopChange(StrEnum):
    """What happened to an order in the shop after it was imported."""

    CANCELLED = "cancelled"
    REFUNDED = "refunded"
    PARTIALLY_REFUNDED = "partially_refunded"
    FULFILLED = "fulfilled"
    PARTIALLY_FULFILLED = "partially_fulfilled"
    UNPAID = "unpaid"
    EDITED = "edited"
    OTHER_STATUS = "other_status"

    @property
    def label(self) -> str:
        """The words that complete "the order was"."""
        labels = {ShopChange.UNPAID: "marked as unpaid", ShopChange.OTHER_STATUS: "set to a status that does not ship"}
        return labels.get(self, self.replace("_", " "))

    @property
    def suggests_refund(self) -> bool:
        """Whether the shop may have paid money back to the customer."""
        return self in {ShopChange.CANCELLED, ShopChange.REFUNDED, ShopChange.PARTIALLY_REFUNDED}


class ShopChangeDetected(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """The order changed in the shop after its import. `revision` is a hash that distinguishes one edit from another.

    `needs_review` says whether the change appears in the needs-attention list. It is false if the shop issued a refund
    after all goods had shipped, or if the event only adds the `digest` to a known change. That is a hash of the order
    as the shop exported it, which a release of the hold approves.
    """

    SCHEMA = 2

    change: ShopChange
    revision: str
    by: str
    at: datetime
    needs_review: bool = True
    digest: str = ""

    def _summary(self) -> str:
        return f"{self.change.label} in the shop"


class OutsideRefundApproved(TimelineEvent, frozen=True, kw_only=True):
    """A refund was approved, and an operator must pay `amount` of it outside the payment gateway.

    This happens if the customer paid by gift card or through a marketplace, for example. `units` and `shipping` are
    what the whole refund covers. `refund` is the number of the accompanying gateway refund, or 0 if there is none.
    `by_choice` means that staff chose to repay it themselves, for example as store credit. `by_amount` means that they
    entered an amount, as opposed to refunding goods or everything.
    """

    SCHEMA = 2

    amount: Money
    refund: int
    units: tuple[Units, ...]
    shipping: int
    reason: str
    by: str
    note: Note
    at: datetime
    by_choice: bool = False
    by_amount: bool = False

    def _summary(self) -> str:
        return Text(self.amount, f" to be refunded outside the gateway, reason {self.reason}")


class OutsideRefundWithdrawn(TimelineEvent, frozen=True, kw_only=True):
    """An operator withdrew `amount` of the refund with this `number`, which was to be paid outside the gateway."""

    number: int
    amount: Money
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return Text("refund of ", self.amount, " outside the gateway withdrawn")


class EarlierRefundsDecided(TimelineEvent, frozen=True, kw_only=True):
    """An operator decided whether `amount`, which the customer had got back earlier, was for the same goods.

    `number` is the refund that the answer is for, or 0 for the settlement of a return and for a cancellation. `item` is
    the key of the needs-attention item that asked, if any. If a waiting refund was withdrawn, `successor` is the number
    of the refund that pays the difference.

    `deducted` and `deducted_external` now count as paid for that refund's goods; see `ReturnCredited`, which holds them
    for a settlement. If nothing was left to approve, `units` and `shipping` record what the refund covers.
    """

    answer: EarlierRefunds
    amount: Money
    by: str
    note: Note
    at: datetime
    number: int = 0
    item: str = ""
    successor: int = 0
    deducted: int = 0
    deducted_external: int = 0
    units: tuple[Units, ...] = ()
    shipping: int = 0

    def _summary(self) -> str:
        return "earlier refunds deducted" if self.answer is EarlierRefunds.DEDUCT else "earlier refunds not deducted"


class MoneyOwedSettled(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """An operator recorded that the shop repaid the customer outside Orderwright.

    `debt` says why the shop owed the money:

    - `outside`: a refund was due for a payment made outside the gateway, such as by gift card.
    - `overpayment`: the customer paid more than the goods cost.
    - `external_refund`: a refund that was issued directly at the payment provider failed.

    With `notify`, the customer gets a refund email. It is false if the debt may have ended without a payment.
    `is_partial` means that more was owed. **With `is_kept`, the shop keeps `amount` as a fee and has repaid none of it.**
    """

    SCHEMA = 2

    debt: Debt
    amount: Money
    by: str
    note: Note
    at: datetime
    notify: bool = False
    is_partial: bool = False
    is_kept: bool = False

    def _summary(self) -> str:
        return Text(self.amount, f" owed ({self.debt}) ", "kept by the shop" if self.is_kept else "recorded as settled")


class AwaitedPaymentReceived(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """Staff recorded that promised money has arrived, such as the transfer for an invoice.

    `instead_of_cash` is the part of `amount` that parcels no longer collect on delivery, in minor units. It does not
    apply to the `ended_parcels`, which had already arrived, been lost or come back.
    """

    amount: Money
    by: str
    note: Note
    at: datetime
    instead_of_cash: int = 0
    ended_parcels: tuple[int, ...] = ()

    def _summary(self) -> str:
        return Text("awaited payment of ", self.amount, " received")


class RecordedPaymentReversed(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """Staff reversed a payment that they had recorded by mistake. `number` counts `AwaitedPaymentReceived` from 1.

    `kept` is the part of `amount` that staff had kept as an excess. `uncollected` is the cash on delivery that the
    payment had replaced, and that the customer must now pay like an invoice. Both are in minor units.
    """

    number: int
    amount: Money
    by: str
    note: Note
    at: datetime
    kept: int = 0
    uncollected: int = 0

    def _summary(self) -> str:
        return Text(f"recorded payment {self.number} of ", self.amount, " reversed")


class ExcessKept(TimelineEvent, frozen=True, kw_only=True):
    """Staff kept what the customer had paid beyond the open amount. It is no longer owed, and pays for no goods."""

    amount: Money
    by: str
    note: Note
    at: datetime

    def _summary(self) -> str:
        return Text("excess of ", self.amount, " kept")


class ReplacementUnpaid(TimelineEvent, frozen=True, kw_only=True):
    """The replacement `order_id` did not collect `amount` of this order's cash on delivery.

    A later event for the same replacement includes the earlier ones. The amount counts only up to `uncollected` in
    the latest `ReplacementCashChanged`, because an earlier parcel may have arrived and collected the cash.
    """

    order_id: str
    amount: Money
    at: datetime

    def _summary(self) -> str:
        return Text(self.amount, " of cash on delivery not collected by a replacement")


class ReplacementCashChanged(TimelineEvent, frozen=True, kw_only=True):
    """The replacement `order_id` took over cash on delivery from this order, or has collected or passed on some of it.

    `uncollected` is the rest, including what `ReplacementUnpaid` reports. It replaces the amount of an earlier event.
    """

    order_id: str
    uncollected: Money
    at: datetime

    def _summary(self) -> str:
        return Text("a replacement has ", self.uncollected, " of cash on delivery left to collect")


class RecoveryRequested(TimelineEvent, frozen=True, kw_only=True):
    """The database was restored or failed over. The order waits until it has been compared with the providers."""

    at: datetime

    def _summary(self) -> str:
        return "comparing with the providers after a database restore or failover"


class RecoveryChecked(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """The order was compared with the providers after the restore or failover that was noticed at `restored_at`.

    `found` describes what the providers executed and the database had lost. `doubts` says what could not be determined.
    `unconfirmed` lists the jobs (step, part, ordinal) that may repeat a lost call. They become dead letters, so that an
    operator decides whether to run them. If the parcel calls could not be recorded, `unrecorded` holds their
    idempotency keys and `shipped` the numbers of the parcels that have shipped.
    """

    restored_at: datetime
    at: datetime
    found: tuple[str, ...] = ()
    doubts: tuple[str, ...] = ()
    unconfirmed: tuple[tuple[Step, int, int], ...] = ()
    unrecorded: tuple[str, ...] = ()
    shipped: tuple[int, ...] = ()

    def _summary(self) -> str:
        found = stored_text("; ".join(self.found))
        return Text("the providers show: ", found) if self.found else "the providers show no lost calls"


StepEvent = StepSucceeded | StepFailed | StepRetried | StepDiscarded | StepRestored
ProcessEvent = (
    StepEvent
    | ServiceMessageReceived
    | DelayEmailPrepared
    | AmountNoticePrepared
    | LabelRateRefused
    | EmailResendRequested
    | AttentionDismissed
    | BankDetailsRecorded
    | CommentAdded
    | OutsideRefundApproved
    | OutsideRefundWithdrawn
    | EarlierRefundsDecided
    | MoneyOwedSettled
    | AwaitedPaymentReceived
    | RecordedPaymentReversed
    | ExcessKept
    | ReplacementUnpaid
    | ReplacementCashChanged
    | ShopChangeDetected
    | RecoveryRequested
    | RecoveryChecked
    | ProviderEvent
    | ShopEvent
    | CustomStepEvent
)


def _format_job(event: StepEvent | ServiceMessageReceived) -> str:
    return f"{event.step} {event.part}/{event.ordinal}" if event.part else f"{event.step} {event.ordinal}"
