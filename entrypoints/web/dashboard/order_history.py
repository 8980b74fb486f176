"""The history on an order's page, in two forms: the story and the timeline.

The story has one sentence with an actor for each event that matters to staff. It leaves out requests, plans and
bookkeeping, and contains no personal data or notes. Its words are in `templates/order_story.toml`.

The timeline has one row for every event.
"""

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta, tzinfo
from importlib.resources import files
from itertools import groupby
from string import Formatter
from typing import Any, NamedTuple

from msgspec import structs

from orderwright.application.back_office.orders.emails import describe_email
from orderwright.application.back_office.orders.order_detail import OrderDetail, OrderEvent
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.queries.display_formatting import format_duration
from orderwright.application.pipeline.queries.job_descriptions import describe_job
from orderwright.domain import fulfillment as parcels
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain import returns
from orderwright.domain.custom_steps.events import CustomStepReturned, CustomStepsPlanned, CustomStepWithdrawn
from orderwright.domain.event import summary_text
from orderwright.domain.event_summary_formatting import format_parcel
from orderwright.domain.fulfillment.events import COLLECTED
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside_text import is_code
from orderwright.domain.payment.surcharge import edit_of
from orderwright.domain.process import (
    AttentionDismissed,
    CommentAdded,
    EmailResendRequested,
    LabelRateRefused,
    MoneyOwedSettled,
    OrderView,
    OutsideRefundApproved,
)
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.core.events import RecoveryChecked, StepDiscarded, StepEvent, StepFailed, StepSucceeded
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.manual_responses import MANUAL
from orderwright.domain.process.core.shop_connection import ShopConflictDetected, ShopOrderRead
from orderwright.domain.process.payments.earlier_refunds import awaits_decision
from orderwright.domain.redaction import redact_repr
from orderwright.domain.streams import parse_stream
from orderwright.domain.text import Text, join
from orderwright.domain.values import Money, OrderLine
from orderwright.domain.variations import display_name
from orderwright.entrypoints.web.dashboard import formatting
from orderwright.entrypoints.web.dashboard.display_text import actor_name, refunds_through_shop, sentence, status

_SENTENCES = tomllib.loads(files(__package__).joinpath("templates", "order_story.toml").read_text("utf-8"))
_SUBJECTS = {key: subject for subject, sentences in _SENTENCES.items() for key in sentences}
_THIRD_PARTIES = {"the payment provider", "the carrier", "the warehouse"}  # staff can also record what they did
_WORDS = {"other": "", "OTHER": "", "elsewhere": "paid elsewhere"}
_CALL_EVENTS = (
    *(payments.AuthorizationStarted, payments.CaptureStarted, payments.VoidStarted, payments.RefundStarted),
    *(parcels.LabelStarted, parcels.StandDownStarted, parcels.HandOverStarted, parcels.LabelRefundStarted),
    *(payments.OutcomeUnknown, payments.OperationNotDone, parcels.CallNotDone),
    *(returns.ReturnLabelCallStarted, returns.ReturnLabelCallNotDone),
)
"""The events whose summary quotes an idempotency key."""
_CHARGE_EVENTS = (payments.AuthorizationStarted, payments.Authorized, payments.CaptureStarted, payments.Captured)
_EMAIL_SENT = "Email sent"


@redact_repr("text")
class Sentence(NamedTuple):
    at: datetime
    actor: str
    text: str


def tell_story(view: OrderView, history: Sequence[RecordedEvent], zone: tzinfo, timeout: timedelta) -> list[Sentence]:
    """Return the sentences, oldest first. After `timeout`, a worker may assume that a parcel was delivered."""
    lines = [line for edit in view.order.edits for line in edit.request.ordered_lines()]
    lines += view.placed.lines_by_number().values()
    names = {(line.number, line.sku): display_name(line) for line in lines}
    return list(_Story(view=view, zone=zone, names=names, timeout=timeout).tell(history))


class Row(NamedTuple):
    """`duration` is "took ..." if the event ends an external call, and otherwise the time since the previous event."""

    event: OrderEvent
    title: str
    description: str
    duration: str


def timeline(order: OrderDetail) -> Iterator[Row]:
    """Yield one row per event, oldest first. A request and its result share an idempotency key."""
    started: dict[str, datetime] = {}
    emails: set[str] = set()  # the IDs of the commands that sent one
    previous = order.events[0].recorded.recorded_at
    for event in order.events:
        at, key = event.recorded.recorded_at, event.data.get("key", "")
        if key in started:
            duration = f"took {_format_elapsed(at - started.pop(key))}"
        else:
            duration = f"+{_format_elapsed(at - previous)}" if at - previous >= timedelta(milliseconds=1) else ""
        if key and event.type.endswith("Started"):
            started[key] = at
        previous = at
        title, description = _describe(order.view, event)
        if title == _EMAIL_SENT:
            if event.recorded.meta.command_id in emails:
                title = "Included in the label's email"
            emails.add(event.recorded.meta.command_id)
        yield Row(event, title, description, duration)


@dataclass(frozen=True, kw_only=True)
class _Story(Formatter):
    """Tells the events of the order `view`. `names` has the product names by line number and encoded SKU."""

    view: OrderView
    zone: tzinfo
    names: Mapping[tuple[int, str], str]
    timeout: timedelta

    def tell(self, history: Sequence[RecordedEvent]) -> Iterator[Sentence]:
        prepayments = {item.event.taken for item in history if isinstance(item.event, payments.Authorized)} - {""}
        for _, group in groupby(history, key=lambda recorded: recorded.meta.command_id):
            batch = list(group)
            kinds = {type(recorded.event) for recorded in batch}
            for recorded in batch:
                person = "" if RecoveryChecked in kinds else _person(recorded)
                key = self._key(recorded, kinds, prepayments, is_manual=bool(person))
                if key in _SUBJECTS:
                    yield self._sentence(recorded, key, person)

    def _key(self, recorded: RecordedEvent, kinds: set[type], prepayments: set[str], *, is_manual: bool) -> str:  # noqa: C901, PLR0911, PLR0912 - one case per variant
        """Return the key of the event's sentence. `kinds` are the types of the events that were stored with it."""
        event = recorded.event
        parcel = self.view.fulfillments.get(parse_stream(recorded.stream)[2])
        match event:
            case orders.OrderPlaced() if self.view.returns.link:
                return ""  # the customer does not place a replacement
            case payments.Captured() if event.reference in prepayments or not event.amount.amount:
                return ""  # no money moves
            case payments.Authorized(amount=Money(amount=0)):
                return ""  # the provider was not asked
            case MoneyOwedSettled() if self.view.process.shop.is_connector(event.by):
                return ""  # the shop's refund has its own sentence, and without one no money moves
            case AttentionDismissed(by="stock"):
                return ""  # nobody saw the item
            case MoneyOwedSettled(is_kept=True):
                return "MoneyOwedSettled.kept"
            case OutsideRefundApproved() if payer.promised(self.view.placed):
                return "OutsideRefundApproved.promised"
            case OutsideRefundApproved(by_choice=False) if refunds_through_shop(self.view):
                return "OutsideRefundApproved.shop"
            case payments.RefundPromised() if returns.ReturnSettled in kinds:
                return ""
            case parcels.CheckRequested(cause="removal" | "addition"):
                return ""  # the edit or cancellation has its own sentence, and so has the packer's answer
            case parcels.CheckRequested(cause="label"):
                return "CheckRequested.label"
            case parcels.ParcelPrinted():
                return f"ParcelPrinted.{event.printout.document}"
            case parcels.HandedOver() if parcel:
                return _departure(event, parcel, is_recorded=is_manual or RecoveryChecked in kinds)
            case parcels.Delivered() if parcel and parcels.HandedOver in kinds and not _is_carried(parcel):
                return ""
            case parcels.Delivered() if parcel and not is_manual and _may_be_assumed(event, parcel, self.timeout):
                return "Delivered.unconfirmed"
            case parcels.UnitsSplitOff() if event.pick:
                return "UnitsSplitOff.box"
            case parcels.StoodDown(reason="moved"):
                return "StoodDown.moved"
            case StepFailed() if _is_refund_question(self.view, event):
                return "StepFailed.question"
            case StepDiscarded() if recorded.meta.command_id.startswith("conclude:"):
                return "StepDiscarded.resolved"
            case orders.RiskAssessed(decision="review" | "reject"):
                return "RiskAssessed.suspicious"
            case orders.FulfillmentPlanned() if any(item.units.quantity for item in event.backorders):
                return "FulfillmentPlanned.backordered"
            case orders.ReservationLinked(is_complete=False):
                return "ReservationLinked.partial" if event.units else "ReservationLinked.missed"
            case payments.Authorized() if event.taken:
                return "Authorized.prepaid"
            case payments.Voided(amount=Money(amount=0)):
                return "Voided.unused"
            case payments.DisputeDecided(lost=True):
                return "DisputeDecided.lost"
            case returns.ReturnSettled(refunded=None, replacement_id=""):
                return "ReturnSettled.nothing"
            case StepSucceeded() if event.email_rejection():
                return "StepSucceeded.unsent"
            case ShopOrderRead() if event.successor:
                return "ShopOrderRead.restored"
            case CustomStepsPlanned() | CustomStepWithdrawn() if event.by:
                return f"{type(event).__name__}.requested"
            case CustomStepReturned():
                return f"CustomStepReturned.{event.outcome}"
            case _:
                return type(event).__name__

    def _sentence(self, recorded: RecordedEvent, key: str, person: str) -> Sentence:
        subject = _SUBJECTS[key]
        text = self.vformat(_SENTENCES[subject][key], (), self._values(recorded))
        at = getattr(recorded.event, "at", recorded.recorded_at)
        if subject == "actor":
            return Sentence(at, person or "Orderwright", text)
        if person and subject in _THIRD_PARTIES:
            return Sentence(at, person, f"recorded that {subject} {text}")
        return Sentence(at, subject.capitalize(), text)

    def _values(self, recorded: RecordedEvent) -> dict[str, Any]:  # noqa: C901, PLR0912, PLR0915 - one case per event
        """Return the event's fields, and the derived values that its sentence needs."""
        event = recorded.event
        own_parcel = f"parcel {parse_stream(recorded.stream)[2]}"
        values = {"parcel": own_parcel, "edit": edit_of(event), **structs.asdict(event)}
        match event:
            case orders.HoldPlaced() | orders.HoldReleased():
                is_generated = event.reason is orders.HoldReason.SHOP_CHANGE or not event.name.islower()
                values["name"] = "" if is_generated else event.name
                values["rule_reason"] = getattr(event, "rule_reason", "")
            case orders.CancellationRequested():
                values["units_or_order"] = event.units or "the order"
            case orders.EditRequested():
                values["lines"] = event.ordered_lines()
            case orders.EditRefused():
                values["explanation"] = structs.replace(event, code=_words(event.code) or "declined").explanation()
            case orders.FulfillmentPlanned():
                values["backorders"] = tuple(item.units for item in event.backorders if item.units.quantity)
            case CustomStepsPlanned():
                values["name"] = ", ".join(step.name for step in event.steps)
            case parcels.UnitsSplitOff():
                values |= {"parcel": own_parcel, "new_number": event.parcel}
            case parcels.ShortPicked():
                values["lost"] = event.lost()
            case payments.Captured() | payments.CaptureFailed():
                values["paid_for"] = f"edit {edit_of(event)}" if edit_of(event) else format_parcel(event.fulfillment_id)
            case payments.ParcelSettled():
                values["parcel"] = format_parcel(event.fulfillment_id)
            case payments.RefundPromised():
                values["shares"] = event.total()
            case ShopConflictDetected():  # this event stores only a sentence
                values["description"] = formatting.readable(self.zone, summary_text(event))
            case StepSucceeded() if event.email_rejection():
                values["email"] = describe_email(self.view, event.part, event.ordinal)
                values["email_rejection"] = event.email_rejection()
            case EmailResendRequested():
                values["email"] = describe_email(self.view, event.part, event.ordinal)
            case LabelRateRefused():
                values["parcel"] = event.subject()
                values["price"] = event.price if event.price.amount else None
                values["cost"] = event.cost if event.cost.amount else None
            case orders.ReservationLinked():
                values["reservation"] = decode_id(event.reservation)
            case orders.ContactChanged() | orders.TextsChanged():
                values["changed"] = event.description()
            case _ if isinstance(event, StepEvent):
                values["job"] = describe_job(
                    self.view, JobKey(self.view.order_id, event.step, event.part, event.ordinal)
                )
            case _:
                pass
        return values

    def convert_field(self, value: Any, conversion: str | None) -> Any:  # noqa: ANN401 - any field of an event
        """Apply `!w` or `!i`."""
        if not value or not conversion:
            return value
        return _words(value) if conversion == "w" else decode_id(value)

    def format_field(self, value: Any, format_spec: str) -> str:  # noqa: ANN401 - any field of an event
        """Write a value for people. With a `format_spec`, the value is optional."""
        if format_spec:
            return format_spec.replace("*", self.format_field(value, "")) if value else ""
        match value:
            case Money():
                return formatting.money(value.amount, value.currency)
            case datetime():
                return formatting.time(self.zone, value)
            case tuple():
                products = []
                for item in value:
                    line = item.number if isinstance(item, OrderLine) else item.line
                    products.append((item.quantity, self.names.get((line, item.sku)) or decode_id(item.sku)))
                return " and ".join(f"{quantity} \N{MULTIPLICATION SIGN} {name}" for quantity, name in products)
            case _:
                return str(value)


def _departure(event: parcels.HandedOver, parcel: parcels.Fulfillment, *, is_recorded: bool) -> str:
    """Return the key that says how the parcel left. A worker learns of a departure from the warehouse or from a scan."""
    if event.scan_id == COLLECTED:
        return "HandedOver.collected"
    if not event.is_reported():
        return "HandedOver.accepted" if event.scan_id else "HandedOver.digital"
    if is_recorded:
        return "HandedOver"
    return "HandedOver.warehouse" if parcel.created and parcel.created.sender == "service" else "HandedOver.scanned"


def _is_carried(parcel: parcels.Fulfillment) -> bool:
    """Return false for a store pickup or a download, which is delivered when it leaves."""
    return bool(parcel.warehouse()) and not parcel.is_pickup()


def _may_be_assumed(delivery: parcels.Delivered, parcel: parcels.Fulfillment, timeout: timedelta) -> bool:
    """Return whether a worker may have recorded the delivery after a timeout, without a report from the carrier."""
    was_relabeled = parcel.created is not None and parcel.created.sender == "person" and parcel.label_refunds > 0
    is_overdue = parcel.left_at is not None and delivery.at >= parcel.left_at + timeout
    return (was_relabeled and is_overdue) or not (parcel.followed and parcel.tracking)


def _person(recorded: RecordedEvent) -> str:
    """Return the name of the person or system that caused the event, or an empty string if Orderwright decided."""
    meta = recorded.meta
    actor = getattr(recorded.event, "by", "")
    if actor in {"", MANUAL}:
        actor = meta.actor
    is_command = meta.command_id == meta.causation_id  # a worker's command ID also has the job's fencing token
    is_caller = is_command and actor == meta.actor
    return actor_name(actor) if is_caller or actor.startswith(("web:", "cli:", "api:", "shop:")) else ""


def _words(code: str) -> str:
    """Write a code in words. Leave out a service's free text, which may be personal data."""
    return _WORDS.get(code, status(code)) if is_code(code) else ""


def _format_elapsed(duration: timedelta) -> str:
    seconds = duration.total_seconds()
    if seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    return f"{seconds:.1f} s" if seconds < 60 else format_duration(seconds)


def _describe(view: OrderView, entry: OrderEvent) -> tuple[str, str]:
    """Return the title and the description, without the keys and internal IDs that the event's data shows."""
    event, title, text = entry.recorded.event, sentence(entry.type), entry.summary
    if isinstance(event, StepEvent):
        return _describe_step(view, event, title)
    if isinstance(event, CommentAdded):
        return title, f"by {event.by}"
    if isinstance(event, orders.HoldPlaced | orders.HoldReleased):
        return title, _describe_hold(event)
    if isinstance(event, _CHARGE_EVENTS) and not event.amount.amount:
        return "Nothing to charge", "no request to the payment provider"
    if isinstance(event, _CALL_EVENTS):
        return title, _describe_call(event)
    return title, "" if text == title.lower() else text


def _describe_hold(event: orders.HoldPlaced | orders.HoldReleased) -> str:
    hold = f"{event.name} ({status(event.reason)})" if event.name else status(event.reason)
    if isinstance(event, orders.HoldReleased):
        return f"{hold} released"
    if event.until:
        hold += Text(", cancels unshipped units at ", event.until)
    return Text(hold, ": ", event.rule_reason) if event.rule_reason else hold


def _describe_call(event: object) -> str:
    edit = edit_of(event)
    details = [f"second payment for edit {edit}"] if edit else []
    match event:
        case payments.AuthorizationStarted() | payments.CaptureStarted() | payments.RefundStarted():
            details.append(Text(event.amount))
        case payments.OutcomeUnknown() | payments.OperationNotDone():
            details.append(event.operation)
        case returns.ReturnLabelCallStarted():
            details.append(f"{event.operation} the label for return {event.number}")
        case _:
            pass
    return join(": ", details)


def _describe_step(view: OrderView, event: StepEvent, title: str) -> tuple[str, str]:
    if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
        email, code = describe_email(view, event.part, event.ordinal), event.unsent_reason()
        if event.had_no_mail_service():
            return "Email not sent", f"{email}, because no mail service is configured"
        return ("Email not sent", f"{email} ({status(code)})") if code else (_EMAIL_SENT, email)
    if isinstance(event, StepSucceeded) and event.step is Step.DELIVER:
        return "Label not scanned", event.summary()
    if isinstance(event, StepFailed) and _is_refund_question(view, event):
        return "Refund paused", "it may repeat an earlier refund"
    job = describe_job(view, JobKey(view.order_id, event.step, event.part, event.ordinal))
    return title, f"could not {job}" if isinstance(event, StepFailed) else job


def _is_refund_question(view: OrderView, event: StepFailed) -> bool:
    """Return whether the step stopped to ask staff about earlier refunds. They may have answered since."""
    if event.step is not Step.REFUND:
        return False
    answered = {each.number for each in view.process.refund_decisions if each.item and each.at >= event.at}
    ordinals = {share.ordinal for number, _, share in view.payment.shares() if number in answered}
    return event.ordinal in ordinals or awaits_decision(view, (event.step, event.part, event.ordinal))
