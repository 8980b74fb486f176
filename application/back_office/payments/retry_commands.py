"""Commands that try a declined payment again, or stop the order's scheduled retries."""

from dataclasses import dataclass

from orderwright.application.back_office.payments import money_effects
from orderwright.application.back_office.payments.payment_tokens import require_gateway, require_token
from orderwright.application.pipeline.commands.command import CommandContext, OrderCommand, Transition
from orderwright.application.pipeline.commands.result import Effect
from orderwright.application.pipeline.submission import parse_note
from orderwright.domain import order as orders
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import Changes, on_order
from orderwright.domain.process.payments import retries
from orderwright.domain.redaction import redact_repr
from orderwright.domain.streams import order_stream
from orderwright.domain.text import Text


@redact_repr("note")
@dataclass(frozen=True, kw_only=True)
class RetryPayment(OrderCommand):
    """Try the payment method of an order that is held after a soft decline again now. Scheduled retries keep their days.

    Args:
        order_id: The shop's order ID.
        note: An explanation, stored in the order's history.
    """

    operation = "retry-payment"
    records = (orders.HoldReleased,)

    note: str = ""

    def validate(self) -> dict[str, object]:
        return {"note": parse_note(self.note)}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        hold = retries.decline_hold(view)
        if hold is None:
            raise CommandRefused("the order is not on hold for a declined payment")
        if not retries.can_retry(view):
            code = view.payment.decline_codes[view.payment.authorizations]
            raise CommandRefused(f"this decline ({code}) cannot be retried; see what the order's hold advises")
        if len(view.order.holds) > 1:
            raise CommandRefused("the payment cannot be retried while the order has another hold")
        require_gateway(context, field="order_id")
        require_token(view, context)
        note = context.encrypt(view, self.note)
        return on_order(view, orders.ReleaseHold(reason=hold.reason, note=note, by=context.actor, at=context.now))

    def doubts(self, change: Transition, _context: CommandContext) -> list[str]:
        return ["the retries of this payment were stopped"] if change.before.order.has_stopped_retries else []

    def effect(self, change: Transition) -> Effect:
        return money_effects.of_release(change)


@redact_repr("note")
@dataclass(frozen=True, kw_only=True)
class StopPaymentRetries(OrderCommand):
    """Make no more of the retries in the order's `payment.retry_days`.

    The customer can still pay until the day of the last one, and the order is then cancelled. To end it now, cancel it.

    Args:
        order_id: The shop's order ID.
        note: An explanation, stored in the order's history.
    """

    operation = "stop-retries"
    records = (orders.PaymentRetriesStopped,)

    note: str = ""

    def validate(self) -> dict[str, object]:
        return {"note": parse_note(self.note)}

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        if view.order.has_stopped_retries:
            return ()
        if not retries.has_schedule(view) or view.order.is_ending():
            raise CommandRefused("the order has no retries to stop")
        stopped = orders.PaymentRetriesStopped(note=context.encrypt(view, self.note), by=context.actor, at=context.now)
        return ((order_stream(view.order_id), (stopped,)),)

    def notice(self, after: OrderView) -> str:
        hold = retries.decline_hold(after)
        if hold and hold.until:
            return Text("unless it is paid, the order is cancelled at ", hold.until)
        is_unanswered = not (after.payment.authorized or after.order.is_ending())
        return "the current attempt is still made; to prevent a charge, cancel the order" if is_unanswered else ""
