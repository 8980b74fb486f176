"""Forward submitted orders from the outbox table in the shop's own database to the event store.

The outbox and the event store are in separate databases, so one transaction cannot update both. The forwarder first
saves a valid order in the event store, or a rejected order in the dead-letter queue. In both cases, it then marks the
outbox row as processed. These writes are idempotent, so the forwarder can safely repeat them after a crash.
"""

import time
from collections.abc import Callable, Mapping
from datetime import timedelta
from hashlib import sha256

from orderwright.application.pipeline.intake.accept import Origin
from orderwright.application.pipeline.intake.outbox_interface import Outbox, OutboxStatus, PendingOrder
from orderwright.application.pipeline.intake.outcomes import Refused
from orderwright.application.pipeline.ports.dead_letters import RejectedMessage
from orderwright.application.pipeline.ports.messaging import INTAKE_QUEUE
from orderwright.application.pipeline.submission import Refusal, parse_order
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.polling import PollingLoop
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import IntakeClosed, StoreUnavailable
from orderwright.workers.intake.consumer import STOP_TIMEOUT_S, Acceptor, IntakeConsumer, redact_card_data

log = get_logger()

POLL_INTERVAL_S = 0.25  # NOTIFY would serialize the application's commits, and LISTEN fails behind a pooler
PRUNE_INTERVAL_S = 600.0
RETENTION = timedelta(days=30)


class OutboxForwarder:
    """The loop that empties the outbox. Any number of forwarders can share one table."""

    def __init__(
        self,
        outbox: Outbox,
        intake: Acceptor,
        add_dead_letter: Callable[[RejectedMessage], int],
        *,
        is_open: Callable[[], bool],
    ) -> None:
        self._outbox = outbox
        self._intake = intake
        self._add_dead_letter = add_dead_letter
        self._is_open = is_open
        self._loop = PollingLoop()
        self._backoff = Backoff(max_s=10.0)
        self._prune_at = 0.0

    def stop(self) -> None:
        """Make `run` return after the current batch."""
        self._loop.stop()

    def run(self) -> None:
        """Forward orders until stopped, retrying while either database is unavailable."""
        self._loop.run(self._poll)

    def _poll(self) -> float:
        try:
            pause_s = 0.0 if self.forward_batch() else POLL_INTERVAL_S
            if time.monotonic() >= self._prune_at and not self._outbox.prune(RETENTION):
                self._prune_at = time.monotonic() + PRUNE_INTERVAL_S
            self._backoff.reset()
        except (StoreUnavailable, IntakeClosed) as error:
            pause_s = self._backoff.next_delay()
            log.warning("cannot forward the outbox; will retry", reason=error.reason, failures=self._backoff.failures)
        return pause_s

    def forward_batch(self) -> int:
        """Forward one batch and return its size. Orders stay pending while the intake is closed."""
        return self._outbox.process_batch(self._accept) if self._is_open() else 0

    def _accept(self, rows: Mapping[int, PendingOrder]) -> dict[int, OutboxStatus]:
        orders, statuses = {}, {}
        for row_id, (document, _) in rows.items():
            try:
                orders[row_id] = parse_order(document)
            except Refusal as refusal:
                refused = Refused(order_id=refusal.order_id, errors=refusal.errors)
                statuses[row_id] = self._reject(row_id, document, refused)
        origins = [Origin(rows[row_id].traceparent, is_checkout=True) for row_id in orders]
        outcomes = self._intake.accept(list(orders.values()), origins) if orders else ()
        for row_id, outcome in zip(orders, outcomes, strict=True):
            if isinstance(outcome, Refused):
                statuses[row_id] = self._reject(row_id, rows[row_id].document, outcome)
            else:
                statuses[row_id] = OutboxStatus(state="accepted")
        return statuses

    def _reject(self, row_id: int, document: bytes, refused: Refused) -> OutboxStatus:
        """Store the order as an encrypted dead letter of the intake queue, which an operator can edit and retry."""
        [(body, reason)] = redact_card_data([(document, refused)]).items()
        message = RejectedMessage(
            reason=reason,
            origin=INTAKE_QUEUE,
            body=body,
            size=len(body),
            sha256=sha256(body).hexdigest(),
            message_id=f"outbox-{row_id}",
            headers={"content-type": "application/json"},
        )
        dead_letter_id = self._add_dead_letter(message)
        log.warning("an order from the outbox was rejected", letter=dead_letter_id, reason=reason)
        return OutboxStatus(state="rejected", errors=refused.errors, dead_letter_id=dead_letter_id)


class IntakeWithOutbox:
    """Runs the forwarder in a thread beside the broker consumer, so that an outage of one does not stop the other."""

    def __init__(self, consumer: IntakeConsumer, forwarder: OutboxForwarder) -> None:
        self._consumer = consumer
        self._forwarder = forwarder

    def run(self) -> bool:
        """Run until stopped. Return whether the consumer shut down in time."""
        thread = OwnThread(target=self._forwarder.run, name="outbox", daemon=True)
        thread.start()
        try:
            return self._consumer.run()
        finally:
            self._forwarder.stop()
            thread.join(STOP_TIMEOUT_S)  # an unfinished batch stays pending

    def stop(self) -> None:
        """Request shutdown. Safe to call from a signal handler."""
        self._forwarder.stop()
        self._consumer.stop()
