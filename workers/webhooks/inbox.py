"""Process incoming webhooks: fetch the current status from the provider and expedite the affected order's jobs.

Webhooks may arrive twice, late or out of order. Processing is idempotent because it depends only on the current status.
Failed lookups are retried for days, since a webhook is the only notice of a refund that fails after success.
"""

from collections.abc import Callable, Sequence
from datetime import timedelta
from threading import Event, Thread
from typing import Protocol

import structlog

from orderwright.application.commands.command import OrderCommand
from orderwright.application.commands.handler import CommandHandler
from orderwright.application.commands.payments import ConfirmCustomerPayment, RecordDispute, RecordRefundBounced
from orderwright.application.engine.wakeups import SendWakeUps
from orderwright.application.ports.webhooks import SERVICES, PaymentStatus, WebhookEvent
from orderwright.application.support.backoff import Backoff
from orderwright.domain.errors import CommandRefused, OrderwrightError, StoreUnavailable, Transient, VersionConflict
from orderwright.domain.keys import decode_id
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY

log = structlog.get_logger()

BATCH_SIZE = 10
POLL_INTERVAL_S = 5.0
PRUNE_EVERY_ROUNDS = 720
MAX_ATTEMPTS = 80
MAX_BACKOFF_S = 3_600

PAYMENT_STEPS = tuple(step for step, dependency in DEPENDENCY.items() if dependency == "payment")


class WebhookInbox(Protocol):
    def claim(self, limit: int) -> Sequence[tuple[WebhookEvent, int]]: ...

    def complete(self, webhook: WebhookEvent, *, order_id: str = "", error: str = "") -> None: ...

    def postpone(self, webhook: WebhookEvent, pause: timedelta, error: str) -> None: ...

    def delete_expired(self) -> int: ...

    def expedite(self, order_id: str, steps: Sequence[Step], part: int | None) -> tuple[Sequence[Step], bool]: ...


class _RetryLaterError(Exception):
    """The webhook must be processed again later."""


class InboxProcessor:
    """Processes the inbox on a background thread, because provider calls can be slow."""

    def __init__(
        self,
        inbox: WebhookInbox,
        fetch_status: Callable[[WebhookEvent], PaymentStatus],
        handler: CommandHandler,
        send_wakeups: SendWakeUps,
    ) -> None:
        self._inbox = inbox
        self._fetch_status = fetch_status
        self._handler = handler
        self._send_wakeups = send_wakeups
        self._woken = Event()
        self._stopping = Event()
        self._backoff = Backoff(max_s=POLL_INTERVAL_S)
        self._thread = Thread(target=self._run, name="hints", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread. Unprocessed webhooks stay in the inbox."""
        self._stopping.set()
        self._woken.set()
        if self._thread.ident is not None:
            self._thread.join(5.0)

    def wake(self) -> None:
        """Signal that a webhook has arrived."""
        self._woken.set()

    def is_ready(self) -> bool:
        """Return whether the last database access succeeded."""
        return not self._backoff.failures

    def _run(self) -> None:
        rounds = 0
        while not self._stopping.is_set():
            self._woken.clear()
            try:
                if rounds % PRUNE_EVERY_ROUNDS == 0:
                    self._inbox.delete_expired()
                processed = self.process_batch()
                self._backoff.reset()
                rounds += 1
            except StoreUnavailable as error:
                log.warning("webhook processing is waiting for the database", reason=error.reason)
                self._stopping.wait(self._backoff.next_delay())
                continue
            if not processed:
                self._woken.wait(POLL_INTERVAL_S)

    def process_batch(self) -> int:
        """Process one batch of due webhooks and return its size."""
        batch = self._inbox.claim(BATCH_SIZE)
        for webhook, attempts in batch:
            try:
                self._inbox.complete(webhook, order_id=self._process(webhook))
            except StoreUnavailable:
                raise
            except (_RetryLaterError, Transient, VersionConflict) as error:
                self._retry_later(webhook, attempts, str(error))
            except CommandRefused as error:  # the order has moved on or belongs to another installation
                log.info("webhook ignored", service=webhook.service, hint=webhook.id, reason=str(error))
                self._inbox.complete(webhook)
            except OrderwrightError as error:
                self._give_up(webhook, str(error))
            except Exception as error:  # a bug triggered by one webhook must not block the others
                log.exception("webhook processing failed", service=webhook.service, hint=webhook.id)
                self._retry_later(webhook, attempts, type(error).__name__)
        return len(batch)

    def _retry_later(self, webhook: WebhookEvent, attempts: int, reason: str) -> None:
        if attempts >= MAX_ATTEMPTS:
            self._give_up(webhook, reason)
        else:
            self._inbox.postpone(webhook, timedelta(seconds=min(2**attempts, MAX_BACKOFF_S)), reason)

    def _give_up(self, webhook: WebhookEvent, reason: str) -> None:
        log.warning(
            "giving up on a webhook", service=webhook.service, hint=webhook.id, kind=webhook.kind, reason=reason
        )
        self._inbox.complete(webhook, error=reason)

    def _process(self, webhook: WebhookEvent) -> str:
        """Process a webhook and return the affected order's ID, or "" if there is none."""
        if webhook.service == SERVICES:
            _, _, part = webhook.about.partition(":")[0].partition("+")
            self._expedite(webhook.order_id, tuple(DEPENDENCY), int(part or 0))
            return webhook.order_id
        status = self._fetch_status(webhook)
        if not status.order_id:
            return ""
        if status.bounced:
            self._record_failed_refund(webhook, status)
        if (dispute := status.dispute) is not None:
            command = RecordDispute(
                decode_id(status.order_id),
                reference=webhook.about,
                amount=dispute.amount,
                reason=dispute.reason,
                lost=dispute.lost,
            )
            self._execute(webhook, command)
        if status.paid:
            self._execute(webhook, ConfirmCustomerPayment(decode_id(status.order_id)))
        self._expedite(status.order_id, PAYMENT_STEPS, None)
        return status.order_id

    def _record_failed_refund(self, webhook: WebhookEvent, status: PaymentStatus) -> None:
        try:
            self._execute(
                webhook, RecordRefundBounced(decode_id(status.order_id), reference=webhook.about, code=status.bounced)
            )
        except CommandRefused as error:
            if error.field == "reference":
                raise _RetryLaterError("the refund failed before its success was recorded") from None
            raise

    def _execute(self, webhook: WebhookEvent, command: OrderCommand) -> None:
        self._handler.execute(command, key=f"{webhook.service}:{webhook.id}", actor=webhook.service)

    def _expedite(self, order_id: str, steps: Sequence[Step], part: int | None) -> None:
        """Make the order's jobs due now. Retry later if one is running, since it may receive a stale status."""
        expedited, is_running = self._inbox.expedite(order_id, steps, part)
        self._send_wakeups([(step, order_id) for step in expedited])
        if is_running:
            raise _RetryLaterError("a request for this order is in progress")
