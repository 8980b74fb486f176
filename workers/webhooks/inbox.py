"""What follows from hints: the thing is looked at again where it is, and its order goes on now instead of later.

Hints may come twice, late and in any order, and whatever is done here may be done twice: it only depends on how things are now. What cannot be
looked at is tried again, for days; a refund that bounces is told by nobody else.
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

AT_ONCE = 10
SWEEP_S = 5.0
TIDY_EVERY = 720
MOST_TRIES = 80
LONGEST_PAUSE_S = 3_600

OF_PAYMENTS = tuple(step for step, dependency in DEPENDENCY.items() if dependency == "payment")


class WebhookInbox(Protocol):
    def take(self, limit: int) -> Sequence[tuple[WebhookEvent, int]]: ...

    def settle(self, hint: WebhookEvent, *, order_id: str = "", trouble: str = "") -> None: ...

    def put_off(self, hint: WebhookEvent, pause: timedelta, trouble: str) -> None: ...

    def forget(self) -> int: ...

    def hasten(self, order_id: str, steps: Sequence[Step], part: int | None) -> tuple[Sequence[Step], bool]: ...


class _NotYetError(Exception):
    """It has to be looked at once more."""


class InboxProcessor:
    """A thread of its own, since a look outside may take its time."""

    def __init__(
        self,
        hints: WebhookInbox,
        look_again: Callable[[WebhookEvent], PaymentStatus],
        handler: CommandHandler,
        announce: SendWakeUps,
    ) -> None:
        self._hints = hints
        self._look_again = look_again
        self._handler = handler
        self._announce = announce
        self._woken = Event()
        self._stopping = Event()
        self._backoff = Backoff(longest_s=SWEEP_S)
        self._thread = Thread(target=self._run, name="hints", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """What is not followed yet is kept."""
        self._stopping.set()
        self._woken.set()
        if self._thread.ident is not None:
            self._thread.join(5.0)

    def wake(self) -> None:
        """Something came in."""
        self._woken.set()

    def is_ready(self) -> bool:
        """The database was there when it was last needed."""
        return not self._backoff.failures

    def _run(self) -> None:
        rounds = 0
        while not self._stopping.is_set():
            self._woken.clear()
            try:
                if rounds % TIDY_EVERY == 0:
                    self._hints.forget()
                more = self.follow()
                self._backoff.reset()
                rounds += 1
            except StoreUnavailable as error:
                log.warning("hints wait", reason=error.reason)
                self._stopping.wait(self._backoff.next_pause())
                continue
            if not more:
                self._woken.wait(SWEEP_S)

    def follow(self) -> int:
        """Follow those that are due; returns how many there were."""
        taken = self._hints.take(AT_ONCE)
        for hint, tries in taken:
            try:
                self._hints.settle(hint, order_id=self._followed(hint))
            except StoreUnavailable:
                raise
            except (_NotYetError, Transient, VersionConflict) as error:
                self._put_off(hint, tries, str(error))
            except CommandRefused as error:  # the order has gone on without it, or is of another installation
                log.info("a hint changes nothing", service=hint.service, hint=hint.id, reason=str(error))
                self._hints.settle(hint)
            except OrderwrightError as error:
                self._give_up(hint, str(error))
            except Exception as error:  # a mistake of ours in one must not keep all others waiting
                log.exception("a hint could not be followed", service=hint.service, hint=hint.id)
                self._put_off(hint, tries, type(error).__name__)
        return len(taken)

    def _put_off(self, hint: WebhookEvent, tries: int, why: str) -> None:
        if tries >= MOST_TRIES:
            self._give_up(hint, why)
        else:
            self._hints.put_off(hint, timedelta(seconds=min(2**tries, LONGEST_PAUSE_S)), why)

    def _give_up(self, hint: WebhookEvent, why: str) -> None:
        log.warning("a hint leads nowhere", service=hint.service, hint=hint.id, kind=hint.kind, reason=why)
        self._hints.settle(hint, trouble=why)

    def _followed(self, hint: WebhookEvent) -> str:
        """Returns the order that it was about, if any."""
        if hint.service == SERVICES:
            _, _, part = hint.about.partition(":")[0].partition("+")
            self._hasten(hint.order_id, tuple(DEPENDENCY), int(part or 0))
            return hint.order_id
        seen = self._look_again(hint)
        if not seen.order_id:
            return ""
        if seen.bounced:
            self._bounce(hint, seen)
        if (dispute := seen.dispute) is not None:
            command = RecordDispute(
                decode_id(seen.order_id),
                reference=hint.about,
                amount=dispute.amount,
                reason=dispute.reason,
                lost=dispute.lost,
            )
            self._execute(hint, command)
        if seen.paid:
            self._execute(hint, ConfirmCustomerPayment(decode_id(seen.order_id)))
        self._hasten(seen.order_id, OF_PAYMENTS, None)
        return seen.order_id

    def _bounce(self, hint: WebhookEvent, seen: PaymentStatus) -> None:
        try:
            self._execute(hint, RecordRefundBounced(decode_id(seen.order_id), reference=hint.about, code=seen.bounced))
        except CommandRefused as error:
            if error.field == "reference":
                raise _NotYetError("the refund has failed before its success was noted") from None
            raise

    def _execute(self, hint: WebhookEvent, command: OrderCommand) -> None:
        self._handler.execute(command, key=f"{hint.service}:{hint.id}", actor=hint.service)

    def _hasten(self, order_id: str, steps: Sequence[Step], part: int | None) -> None:
        """Whoever is asking at this moment may hear how things were, and has to ask once more."""
        hastened, is_asking = self._hints.hasten(order_id, steps, part)
        self._announce([(step, order_id) for step in hastened])
        if is_asking:
            raise _NotYetError("it is being asked about")
