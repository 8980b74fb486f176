"""A message consumer that runs in a background thread and reconnects after errors.

This consumer replaces the kombu library's `ConsumerMixin`. That class drops messages that it cannot decode, and it
cannot be stopped during a broker outage.

A session receives messages on one broker connection, passes each message to the handler, and acknowledges it.

If the broker has redelivered a message several times, that message may be causing consumers to crash. The consumer
isolates such a message: it first finishes all messages in progress, and then handles the suspect message with nothing
else running. Another crash then affects only the suspect message.
"""

import os
import selectors
import threading
from collections.abc import Callable, Iterable, Sequence
from collections.abc import Set as AbstractSet
from contextlib import nullcontext
from dataclasses import dataclass
from queue import SimpleQueue
from time import monotonic
from typing import TYPE_CHECKING

from kombu.message import Message

from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable, UndecodableMessage
from orderwright.infrastructure.messaging.connection import BrokerConnection, Untyped
from orderwright.infrastructure.messaging.hardening import Check
from orderwright.infrastructure.messaging.queue_guard import QueueGuard
from orderwright.infrastructure.messaging.settings import checked_queues
from orderwright.infrastructure.sockets.self_pipe import Waker

if TYPE_CHECKING:
    from orderwright.infrastructure.postgres.ownership import Member

log = get_logger(__name__)

HEARTBEAT_INTERVAL_S = 1.0
SUSPECT_AFTER = 3

GRACE_PERIOD_S = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Handlers:
    """Callbacks that validate, process and reject messages."""

    on_message: Callable[[Inbound], None]
    on_unreadable: Callable[[Inbound, str], None]
    check: Check


class Session:
    """Consumer state for one connection. All methods except `_settle_later` run in the consumer thread.

    A suspect is a message that was delivered more than `SUSPECT_AFTER` times. The session prefetches one message per
    queue until it receives one that is not a suspect, so that a crash does not raise other messages' delivery counts.

    Delivery tags are valid only on their own connection, so acknowledgements made after the session ends are discarded.
    """

    def __init__(self, connection: BrokerConnection, waker: Waker, handlers: Handlers) -> None:
        self.connection = connection
        self.delivered = 0
        self._waker = waker
        self._handlers = handlers
        self._settled: SimpleQueue[tuple[Message, bool]] = SimpleQueue()
        self._selector = selectors.DefaultSelector()
        self._next_beat = 0.0
        self._queues: frozenset[str] = frozenset()
        self._prefetch = 1
        self._single_prefetch: set[str] = set()
        self._healthy_queues: set[str] = set()
        self._paused: AbstractSet[str] = frozenset()
        self._in_flight = 0
        self._isolating = False
        self._deferred: list[Inbound] = []
        self._suspects: list[Inbound] = []
        self._member: Member | None = None
        self._early: list[tuple[str, Message]] | None = None

    def open(self, queues: Sequence[str], *, prefetch: int, guard: QueueGuard | None = None) -> None:
        self.connection.open()
        self._selector.register(self._waker.fileno(), selectors.EVENT_READ, self._waker.clear)
        if (fileno := self.connection.fileno()) is not None:
            self._selector.register(fileno, selectors.EVENT_READ, self.connection.on_readable)
        self.connection.listen(self._waker.wake)
        self._queues, self._single_prefetch, self._prefetch = frozenset(queues), set(queues), prefetch
        self._early = []  # messages can arrive before the guard has admitted this session
        with guard.joining(self.connection, queues) if guard else nullcontext() as member:
            self.connection.consume(queues, prefetch=1, on_message=self._receive)
        self._member = member
        early, self._early = self._early, None
        for queue, message in early:
            self._receive(queue, message)

    def run_once(self, *, paused: AbstractSet[str] = frozenset()) -> None:
        """Run one loop iteration: send acknowledgements and heartbeats, then dispatch a message or wait."""
        self._settle()
        self._apply_pauses(self._queues if self._suspects or self._suspect_in_flight() else paused)
        self._raise_prefetch()
        self._dispatch_waiting()
        if monotonic() >= self._next_beat:
            self._next_beat = monotonic() + HEARTBEAT_INTERVAL_S
            self.connection.heartbeat()
            self._check_registration()
        if not self.connection.drain():
            for key, _ in self._selector.select(HEARTBEAT_INTERVAL_S):
                key.data()

    def close(self) -> None:
        try:
            self._settle()
            self.connection.close()
        finally:
            self._selector.close()
        if self._member:
            self._member.stop(has_unsubscribed=True)

    def collect(self) -> None:
        if self._member:
            self._member.stop(has_unsubscribed=False)
        self._selector.close()
        self.connection.collect()

    def _check_registration(self) -> None:
        if self._member is None:
            return
        if self._member.must_leave:
            raise StoreUnavailable("this process has released the queues until it can write to its database again")
        self._member.report(self.connection.own_consumers())

    def _apply_pauses(self, paused: AbstractSet[str]) -> None:
        if paused == self._paused:
            return
        before, self._paused = self._paused, paused
        for queue in paused - before:
            self.connection.pause(queue)
        for queue in (before - paused) & self._queues:
            self.connection.consume([queue], prefetch=1, on_message=self._receive)
            self._single_prefetch.add(queue)
            self._healthy_queues.discard(queue)

    def _raise_prefetch(self) -> None:
        """Use the full prefetch count for queues that have delivered a normal message."""
        for queue in (self._healthy_queues & self._single_prefetch) - self._paused:
            self.connection.raise_prefetch(queue, self._prefetch, self._receive)
            self._single_prefetch.discard(queue)

    def _suspect_in_flight(self) -> bool:
        return self._isolating and self._in_flight > 0

    def _dispatch_waiting(self) -> None:
        """Dispatch a suspect if nothing is in flight, or the deferred messages if no suspect is in flight."""
        if self._suspects and not self._in_flight:
            self._isolating = True
            self._dispatch(self._suspects.pop(default_rng.randrange(len(self._suspects))))
        elif self._deferred and not self._suspect_in_flight():
            deferred, self._deferred = self._deferred, []
            for inbound in deferred:
                self._dispatch(inbound)

    def _settle(self) -> None:
        outcomes: dict[int, tuple[Message, bool]] = {}
        while not self._settled.empty():
            message, requeue = self._settled.get_nowait()
            if not message.acknowledged:
                self._in_flight -= id(message) not in outcomes
                outcomes.setdefault(id(message), (message, requeue))  # the first ack or requeue wins
        if done := [message for message, requeue in outcomes.values() if not requeue]:
            self.connection.acknowledge(done)
        for message, requeue in outcomes.values():
            if requeue:
                message.requeue()

    def _settle_later(self, message: Message, *, requeue: bool) -> None:
        self._settled.put((message, requeue))
        self._waker.wake()

    def _receive(self, queue: str, message: Message) -> None:
        if self._early is not None:
            self._early.append((queue, message))
            return
        self.delivered += 1
        inbound = self._inbound(queue, message)
        if inbound.deliveries > SUSPECT_AFTER:
            self._suspects.append(inbound)
        elif self._suspect_in_flight():
            self._deferred.append(inbound)
        else:
            self._isolating = False
            self._healthy_queues.add(queue)
            self._dispatch(inbound)

    def _dispatch(self, inbound: Inbound) -> None:
        self._in_flight += 1
        reason = self._handlers.check(inbound) or self._call_handler(inbound)
        if reason is not None:
            log.warning("rejected a message of %d bytes from %s: %s", len(inbound.body), inbound.queue, reason)
            self._handlers.on_unreadable(inbound, reason)

    def _call_handler(self, inbound: Inbound) -> str | None:
        try:
            self._handlers.on_message(inbound)
        except UndecodableMessage as error:
            return error.reason
        except Exception as error:
            log.exception("the handler of %s failed", inbound.queue)
            return f"the message handler failed: {type(error).__name__}"
        return None

    def _inbound(self, queue: str, message: Message) -> Inbound:
        properties = message.properties
        return Inbound(
            queue=queue,
            body=_bytes(message.body),
            size=self.connection.size(message),
            content_type=_text(message.content_type),
            content_encoding=_text(message.content_encoding),
            headers=message.headers,
            message_id=_text(properties.get("message_id")),
            reply_to=_text(properties.get("reply_to")),
            correlation_id=_text(properties.get("correlation_id")),
            deliveries=self.connection.deliveries(message),
            ack=lambda: self._settle_later(message, requeue=False),
            release=lambda: self._settle_later(message, requeue=True),
        )


class KombuConsumer:
    """A consumer thread that owns its connection and reconnects with exponential backoff."""

    def __init__(
        self,
        new_connection: Callable[[], BrokerConnection],
        *,
        queues: Sequence[str],
        prefetch: int,
        on_unreadable: Callable[[Inbound, str], None],
        check: Check,
        guard: QueueGuard | None = None,
    ) -> None:
        self._guard = guard
        self._new_connection = new_connection
        self._queues = checked_queues(queues)
        self._prefetch = prefetch
        self._on_unreadable = on_unreadable
        self._check = check
        self._stopping = threading.Event()
        self._pid = os.getpid()  # with gevent, the thread survives a fork, and must not take its parent's messages
        self._waker = Waker()
        self._connection: BrokerConnection | None = None
        self._thread: threading.Thread | None = None
        self._paused: frozenset[str] = frozenset()
        self.connected = False
        self.last_loop_at = monotonic()

    def pause(self, queues: Iterable[str]) -> None:
        self._paused |= set(queues)
        self._waker.wake()

    def resume(self, queues: Iterable[str]) -> None:
        self._paused -= set(queues)
        self._waker.wake()

    def start(self, on_message: Callable[[Inbound], None]) -> None:
        if self._thread is not None:
            raise RuntimeError("a consumer can only be started once; create a new one")
        handlers = Handlers(on_message=on_message, on_unreadable=self._on_unreadable, check=self._check)
        name = f"consumer-{self._queues[0]}" if self._queues else "consumer"
        self._thread = OwnThread(target=self._run, args=(handlers,), name=name, daemon=True)
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        self._stopping.set()
        self._waker.wake()
        thread = self._thread
        if thread is None:
            return True
        deadline = monotonic() + timeout_s
        thread.join(min(GRACE_PERIOD_S, timeout_s))
        if thread.is_alive() and self._connection is not None:
            self._connection.interrupt()
        thread.join(max(0.0, deadline - monotonic()))
        return not thread.is_alive()

    def _run(self, handlers: Handlers) -> None:
        backoff = Backoff()
        try:
            while not self._stopping.is_set() and os.getpid() == self._pid:
                self.last_loop_at = monotonic()
                if self._run_session(handlers):
                    backoff.reset()
                self._stopping.wait(backoff.next_delay())
        finally:
            self._waker.close()

    def _run_session(self, handlers: Handlers) -> bool:
        """Run one session until it stops or fails. Return whether it received any messages."""
        self._connection = connection = self._new_connection()
        session = Session(connection, self._waker, handlers)
        try:
            session.open(self._queues, prefetch=self._prefetch, guard=self._guard)
            self.connected = True
            while not self._stopping.is_set() and os.getpid() == self._pid:
                reach("consuming")
                self.last_loop_at = monotonic()
                session.run_once(paused=self._paused)
            session.close()
        except StoreUnavailable as error:
            log.warning("not consuming from the broker: %s", error.reason, throttle=True)
            connection.close()
            session.collect()
        except Exception as error:  # noqa: BLE001 - reconnect after any error
            if os.getpid() == self._pid:
                log.warning("connection to the broker failed: %s", connection.explain(error).reason, throttle=True)
                connection.mark_node_failed()
            session.collect()
        finally:
            self.connected = False
        return session.delivered > 0


def _bytes(body: Untyped) -> bytes:
    return body.encode(errors="replace") if isinstance(body, str) else bytes(body or b"")


def _text(value: object) -> str | None:
    """Sanitize an untrusted message property, which may have any type and size."""
    return value[:255] if isinstance(value, str) else None
