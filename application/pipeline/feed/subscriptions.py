"""Deliver stored events to a subscriber's handler function, in log order. Delivery is at-least-once.

Each subscription saves its position in the event log after the handler succeeds, and resumes from that position after a
restart. A lease (a lock that expires) allows only one process at a time to consume a subscription.
"""

import re
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Literal

from orderwright.application.pipeline.feed.envelope import Envelope, from_recorded
from orderwright.application.pipeline.feed.reader import POLL_INTERVAL_S, read_pages
from orderwright.application.pipeline.leases.manager import Lease, LeaseManager
from orderwright.application.pipeline.ports.event_feed import CheckpointMoved, EventFeed, EventFilter
from orderwright.application.pipeline.ports.leases import LeaseLost, LeaseTaken
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.calls import log_user_exception, run_user_code
from orderwright.application.support.user_calls.failures import is_interrupt
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.id_encoding import encode_id

Handler = Callable[[Envelope[Any]], object]
Start = Literal["now", "beginning"]

CHECKPOINT_INTERVAL_S = 0.1
MOVE_CHECK_INTERVAL_S = 1.0
MAX_RETRY_DELAY_S = 60.0
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def lease_name(name: str) -> str:
    """Return the name of the lease that a subscription's active consumer holds."""
    return f"subscription:{name}"


def create_subscription(feed: EventFeed, name: str, start: Start) -> None:
    """Create a subscription, unless it exists. Raises `CommandRefused` for an invalid argument."""
    if not _NAME.fullmatch(name):
        raise CommandRefused(
            f"invalid subscription name {name!r}: use up to 64 letters, digits, dots, hyphens and underscores, "
            "starting with a letter or digit"
        )
    if start not in {"now", "beginning"}:
        raise CommandRefused(f"must be 'now' or 'beginning', not {start!r}", field="start")
    feed.create_subscription(name, feed.head() if start == "now" else 0)


def delete_subscription(feed: EventFeed, leases: LeaseManager, name: str) -> None:
    """Delete a subscription. Raises `CommandRefused` if it does not exist or has an active consumer."""
    load_position(feed, name)
    try:
        with leases.hold(lease_name(name)) as lease:
            feed.delete_subscription(name, lease.guard)
    except LeaseTaken:
        raise CommandRefused(f"subscription {name!r} has an active consumer; stop it first") from None


def load_position(feed: EventFeed, name: str) -> int:
    """Return the checkpoint of a program's subscription. Raises `CommandRefused` if there is none."""
    if name.startswith(("shop:", "webhook:")):
        raise CommandRefused(
            f"Orderwright manages subscription {name!r} itself; use `orderwright shops` or `orderwright webhooks`"
        )
    position = feed.checkpoint(name) if _NAME.fullmatch(name) else None
    if position is None:
        raise CommandRefused(f"there is no subscription {name!r}; see `orderwright subscriptions list`")
    return position


class Consumer:
    """One consumer of an existing subscription.

    The transaction that saves the checkpoint verifies the lease, but the handler's side effects cannot do so. The
    consumer therefore checks the lease before each event, and acquires it with `outside=True` so that no other process
    can take it over before it expires.
    """

    def __init__(
        self,
        name: str,
        matching: EventFilter,
        open_feed: Callable[[], EventFeed],
        leases: LeaseManager,
    ) -> None:
        self._name = name
        self._matching = matching
        self._open_feed = open_feed
        self._leases = leases
        self._log = get_logger().bind(subscription=name)
        self._handled = 0
        self._stopping = False  # not a threading.Event, whose lock can deadlock in a signal handler

    def run(self, handler: Handler) -> None:
        """Deliver events until stopped. Wait for the lease, and retry after handler errors and database outages."""
        backoff = Backoff()
        while not self._stopping:
            try:
                self._consume(handler, follow=True)
            except LeaseTaken:
                pass
            except (LeaseLost, StoreUnavailable) as error:
                self._log.warning("subscription interrupted; it will resume at its checkpoint", reason=str(error))
            self._wait(backoff.next_delay())

    def catch_up(self, handler: Handler) -> int:
        """Deliver the events stored so far and return their number. Errors propagate."""
        handled_before = self._handled
        self._consume(handler, follow=False)
        return self._handled - handled_before

    def stop(self) -> None:
        """Stop after the current event."""
        self._stopping = True

    def _consume(self, handler: Handler, *, follow: bool) -> None:
        with self._leases.hold(lease_name(self._name), outside=True) as lease:
            feed = self._open_feed()
            feed.set_scheduled(self._name, is_scheduled=not follow)
            while True:
                try:
                    self._read(feed, handler, _Checkpoint(feed, self._name, lease), follow=follow)
                except CheckpointMoved:
                    self._log.info("an operator moved the checkpoint; resuming there")
                else:
                    return

    def _read(self, feed: EventFeed, handler: Handler, checkpoint: "_Checkpoint", *, follow: bool) -> None:
        try:
            for page in read_pages(feed, self._matching, after=checkpoint.position, follow=follow):
                for recorded in page.events:
                    if not self._deliver(handler, from_recorded(recorded), checkpoint, retry=follow):
                        break
                else:
                    checkpoint.advance(page.position)
                if self._stopping:
                    break
                checkpoint.lease.check()
                checkpoint.check_unmoved()
        except BaseException:
            with suppress(LeaseLost, StoreUnavailable, CheckpointMoved):  # the next consumer repeats the unsaved events
                checkpoint.save()
            raise
        checkpoint.save()

    def _deliver(self, handler: Handler, envelope: Envelope[Any], checkpoint: "_Checkpoint", *, retry: bool) -> bool:
        """Call the handler until it succeeds. Return False if the consumer was stopped first."""
        backoff = Backoff(max_s=MAX_RETRY_DELAY_S)
        while not self._stopping:
            checkpoint.lease.check()
            try:
                run_user_code(lambda: handler(envelope))
            except BaseException as error:
                if isinstance(error, SystemExit | KeyboardInterrupt) or is_interrupt(error):
                    raise  # the process belongs to the shop, whose signal handler may end it in this way
                checkpoint.position = envelope.position - 1  # passes filtered events, so this one is the next
                # The message is neither stored nor logged, because it can contain secrets or personal data.
                checkpoint.save(error=f"{type(error).__name__} on {envelope.type} at position {envelope.position}")
                if not retry:
                    raise
                log_user_exception(
                    "subscription handler failed; retrying",
                    error,
                    subscription=self._name,
                    position=envelope.position,
                    order_id=envelope.order_id and encode_id(envelope.order_id),
                )
                self._wait(backoff.next_delay(), checkpoint.check_unmoved)
                continue
            self._handled += 1
            checkpoint.advance(envelope.position)
            return True
        return False

    def _wait(self, seconds: float, check: Callable[[], None] = lambda: None) -> None:
        deadline = time.monotonic() + seconds
        while not self._stopping and time.monotonic() < deadline:
            time.sleep(POLL_INTERVAL_S)
            check()


class _Checkpoint:
    """The consumer's position. Saves are rate-limited, so that a fast handler does not cost a commit per event."""

    def __init__(self, feed: EventFeed, name: str, lease: Lease) -> None:
        self.lease = lease
        self.position = self._saved = load_position(feed, name)
        self._feed = feed
        self._name = name
        self._saved_at = self._checked_at = time.monotonic()

    def advance(self, position: int) -> None:
        self.position = position
        if time.monotonic() - self._saved_at >= CHECKPOINT_INTERVAL_S:
            self.save()

    def check_unmoved(self) -> None:
        """Raise `CheckpointMoved` if an operator has moved it. A consumer that is idle or waiting saves nothing."""
        if time.monotonic() - self._checked_at < MOVE_CHECK_INTERVAL_S:
            return
        self._checked_at = time.monotonic()
        if self._feed.checkpoint(self._name) != self._saved:
            raise CheckpointMoved

    def save(self, error: str | None = None) -> None:
        if error or self.position != self._saved:
            self._feed.save_checkpoint(self._name, self.position, self.lease.guard, error=error, expected=self._saved)
            self._saved, self._saved_at = self.position, time.monotonic()
