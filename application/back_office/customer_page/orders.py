"""Open an order by its link, check the customer's postal code, and run the customer's actions.

A later return or refund renews an expired link, and erasing the customer ends it. The audit log records the customer's
actions under the name `customer`.
"""

import hmac
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, Protocol
from unicodedata import normalize

from orderwright.application.back_office.customer_page.content import Item, OrderContent, items, order_content
from orderwright.application.back_office.customer_page.links import CustomerLinks
from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.application.back_office.returns.commands import CreateReturn
from orderwright.application.back_office.shipping.label_documents import LabelDocuments
from orderwright.application.back_office.stock.products import ProductQuery
from orderwright.application.back_office.stock.promises import PromiseQuery
from orderwright.application.pipeline.commands.command import CommandContext, with_skus
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.result import Status
from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import OrderClosed, Service
from orderwright.domain.personal import Person
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.core.processing_settings import ReturnWindow
from orderwright.domain.process.returns.eligibility import return_deadlines, units_within_window
from orderwright.domain.process.shipping.boxes import has_unexpected_box
from orderwright.domain.process.shipping.parcel_state import parcel_state
from orderwright.domain.redaction import redact_repr
from orderwright.domain.returns import ReturnEvent, ReturnReason, ReturnStatus
from orderwright.domain.shipping import LabelDocument
from orderwright.domain.values import by_line

ACTOR = "customer"
APPROVER = "auto-approval"
MAX_ATTEMPTS, ATTEMPT_WINDOW = 5, timedelta(days=1)
MIN_POSTAL_CODE_LENGTH = 3
REGIONS_WITHOUT_POSTAL_CODES = {"HK": "999077", "MO": "999078"}
"""Each region maps to the code that China Post uses for all of it."""


class Attempts(Protocol):
    """Counts attempts across all processes."""

    def record_login_attempt(self, who: str, window: timedelta) -> int: ...

    def login_attempts(self, who: str) -> int: ...

    def discount_login_attempt(self, who: str) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenedOrder:
    """An order whose link is valid at `now`."""

    view: OrderView
    events: Sequence[RecordedEvent]
    person: Person
    now: datetime

    @property
    def postal_code(self) -> str:
        """The code that unlocks the order. It is empty if the addresses have none, or a placeholder such as 00000."""
        addresses = filter(None, (self.person.ship_to, self.person.bill_to))
        codes = (
            _normalize(address.postal_code or "", self.person.ship_to.country)
            for address in addresses
            if address.country not in REGIONS_WITHOUT_POSTAL_CODES
        )
        return next((code for code in codes if not _is_placeholder(code)), "")


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerOrders:
    """Thread-safe. The text of a `CommandRefused` is meant for staff, so callers must not show it."""

    settings: Settings
    links: CustomerLinks
    handler: CommandHandler
    labels: LabelDocuments
    promises: PromiseQuery
    products: ProductQuery
    attempts: Attempts
    tracking_url: Callable[[str, str, str], str]

    def open(self, token: str) -> OpenedOrder | None:
        """Return None if the link is invalid or has expired, or if the customer is erased or being erased."""
        if (order_id := self.links.order_id(token)) is None:
            return None
        events, keys = self.handler.store.read_orders([order_id]), self.labels.key_store
        view = view_of(order_id, events)
        placed = view.order.placed
        if not (placed and self.links.is_for(token, order_id, view.link_holder())):
            return None
        [view] = self.products.named([view])
        person = keys.decrypt_person(placed.person) if keys.is_usable(placed.person.owner) else None
        now = self.handler.now()
        if person is None or has_link_expired(view, events, now, self.settings):
            return None
        return OpenedOrder(view=view, events=events, person=person, now=now)

    def content(self, order: OpenedOrder) -> OrderContent:
        view = order.view
        [promise] = self.promises.of_orders([view])
        return order_content(
            view,
            now=order.now,
            expected_on=promise.lines,
            tracking_url=self.tracking_url,
            is_gift=bool(order.person.gift_message),
            return_days=self.handler.policy.calendar_return_window().days,
            payment_url=self.settings.payment_url,
        )

    def is_locked(self, order: OpenedOrder) -> bool:
        return self.attempts.login_attempts(attempts_key(order.view.order_id)) >= MAX_ATTEMPTS

    def check_postal_code(self, order: OpenedOrder, text: str) -> Literal["correct", "wrong", "locked"]:
        """Count the attempt before comparing, so that concurrent guesses cannot exceed the limit."""
        who = attempts_key(order.view.order_id)
        if (
            not order.postal_code
            or (attempts := self.attempts.record_login_attempt(who, ATTEMPT_WINDOW)) > MAX_ATTEMPTS
        ):
            return "locked"
        if not hmac.compare_digest(_normalize(text, order.person.ship_to.country).encode(), order.postal_code.encode()):
            return "wrong" if attempts < MAX_ATTEMPTS else "locked"
        self.attempts.discount_login_attempt(who)
        return "correct"

    def returnable(self, order: OpenedOrder) -> list[Item]:
        return items(
            order.view, units_within_window(order.view, self.handler.policy.calendar_return_window(), order.now)
        )

    def return_deadline(self, order: OpenedOrder) -> datetime | None:
        """Return until when all returnable units can be returned, or None before any of them is delivered."""
        return min(
            return_deadlines(order.view, self.handler.policy.calendar_return_window(), order.now).values(), default=None
        )

    def gets_label(self, order: OpenedOrder) -> bool:
        """Return whether a return from this page gets a prepaid label once it is approved."""
        has_carrier = order.view.placed.service is not Service.PICK_UP and self.settings.carrier_service != "manual"
        return self.settings.customer_return_labels and has_carrier

    def request_return(self, order: OpenedOrder, lines: Mapping[int, int], reason: ReturnReason, form: int) -> None:
        """Request a return, at most once for each value of `form`. Raises `CommandRefused`."""
        label = self.gets_label(order)
        is_personalized = any(number in lines for number, _ in order.person.line_texts)
        approve = self.settings.auto_approve_returns and not is_personalized
        order_id = decode_id(order.view.order_id)
        command = _RequestReturn(order_id, lines=lines, reason=reason, approve=approve, label=label)
        # The command alone would also accept no lines, a part of a bundle, or goods that shipped by mistake.
        is_offered = bool(lines) and Counter(lines) <= Counter({i.line: i.quantity for i in self.returnable(order)})
        result = self.handler.execute(command, actor=ACTOR, key=f"customer-page-{form}", dry_run=not is_offered)
        if not (is_offered or result.status is Status.DUPLICATE):
            raise CommandRefused("these units cannot be returned")

    def return_label(self, order: OpenedOrder, number: int) -> LabelDocument:
        """Return the label of an open return. Raises `CommandRefused` if there is none."""
        if not any(item.number == number and item.has_label for item in self.content(order).returns):
            raise CommandRefused(f"return {number} has no label")
        return self.labels.of_return(decode_id(order.view.order_id), number)

    def can_cancel(self, order: OpenedOrder) -> bool:
        """Return whether the customer may cancel. A hold makes no difference, because the page must not reveal it."""
        view = order.view
        is_from_shop = view.placed.shop or view.process.shop.last_read  # that shop would not learn of it
        is_excluded = is_from_shop or view.returns.link or view.order.is_ending() or _is_too_late(view)
        return self.settings.customer_cancellation and view.has_unshipped_goods() and not is_excluded

    def cancel(self, order: OpenedOrder) -> None:
        """Cancel the whole order, never only what a concurrent shipment left. Raises `CommandRefused`."""
        view = order.view
        if self.can_cancel(order):
            command = _CancelAsCustomer(decode_id(view.order_id), confirm=True)
            ordered = Counter({line.number: line.quantity for line in view.placed.lines})
            everything = with_skus(view, ordered - by_line((*view.order.cancelled, *view.order.cancelling_units)))
            with suppress(CommandRefused):  # a double submission may have cancelled the order since
                effect = self.handler.execute(command, actor=ACTOR, dry_run=True).effect
                if effect.units == everything and self.handler.execute(command, actor=ACTOR, expect=effect):
                    return
            view = self.handler.load_order(view.order_id).view
        if view.handed_over() or (view.has_unshipped_goods() and not view.order.is_ending()):
            raise CommandRefused("the order cannot be cancelled")


@redact_repr("note")
@dataclass(frozen=True, kw_only=True)
class _RequestReturn(CreateReturn):
    """A customer's request, which `approve` approves only if it is routine.

    Staff review it if it needs a second label, or if an earlier return was rejected, was cancelled or awaits their
    decision. The command decides this, so that concurrent requests cannot each get the order's first label.
    """

    def _approver(self, view: OrderView, _actor: str, /) -> str | None:
        earlier = view.returns.by_number.values()
        was_refused = any(item.status in {ReturnStatus.REJECTED, ReturnStatus.CANCELLED} for item in earlier)
        is_waiting = any(item.status is ReturnStatus.REQUESTED for item in earlier)
        needs_second_label = self.label and any(item.label.requested for item in earlier)
        is_routine = not (was_refused or is_waiting or needs_second_label)
        return APPROVER if self.approve and is_routine else None


@redact_repr("note")
@dataclass(frozen=True, kw_only=True)
class _CancelAsCustomer(CancelOrder):
    """Repeats the page's check in the transaction, because staff may print or scan a parcel at the same moment."""

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        if _is_too_late(view):
            raise CommandRefused("the order cannot be cancelled")
        return super().decide(view, context)


def attempts_key(order_id: str) -> str:
    """Return the key under which the wrong postal codes for an encoded order ID are counted."""
    return f"order:{order_id}"


def has_link_expired(view: OrderView, events: Sequence[RecordedEvent], now: datetime, settings: Settings) -> bool:
    """Count only changes that the customer is told about, so that a staff comment does not renew a link."""
    if view.order.closed is None:
        return False
    changes = [row.recorded_at for row in events if isinstance(row.event, OrderClosed | ReturnEvent)]
    changes += [refund.approved_at for refund in view.payment.refunds.values() if refund.approved_at]
    changed_at = max(changes)
    window = ReturnWindow(days=settings.return_window_days, zone=settings.zone)
    return now > max(changed_at + timedelta(days=settings.customer_link_days), window.end(changed_at))


def _is_too_late(view: OrderView) -> bool:
    """Return whether a parcel has left, or is printed or scanned. Such a parcel may already be with the carrier."""
    return has_unexpected_box(view) or any(
        parcel.has_left() or parcel.leaving or (parcel_state(view, number).is_started and not parcel.stood_down)
        for number, parcel in view.fulfillments.items()
    )


def _is_placeholder(code: str) -> bool:
    """Return whether anyone could guess the code, such as 00000, or a word such as None that an export wrote."""
    has_nonzero_digit = any(character.isdigit() for character in code.replace("0", ""))
    return len(code) < MIN_POSTAL_CODE_LENGTH or not has_nonzero_digit or code in REGIONS_WITHOUT_POSTAL_CODES.values()


def _normalize(postal_code: str, country: str) -> str:
    """Ignore case, spaces, punctuation, and the last four digits of a ZIP+4 code."""
    code = "".join(filter(str.isalnum, normalize("NFKC", postal_code[:64]).casefold()))
    return code[:5] if country == "US" else code
