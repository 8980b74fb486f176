"""Subscribe to the event log from a Python program, and call a handler function for each new event."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Self

from orderwright.application.pipeline.feed.reader import type_names
from orderwright.application.pipeline.feed.subscriptions import Consumer, Handler, Start, create_subscription
from orderwright.application.pipeline.ports.event_feed import EventFilter
from orderwright.domain.event import Event

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime


class Subscription:
    """A named consumer of events, for side effects. Use it in a `with` statement.

    The handler receives each event in order and at least once. The checkpoint is stored in the database, and replaying
    projections does not affect it. It is saved about every 0.1 seconds while events are handled.

    Of all processes that use the same name, one is active at a time. If it crashes, another takes over after about
    `lease_s`. A consumer that has been replaced finishes its current event but cannot move the checkpoint.
    """

    def __init__(self, runtime: "Runtime", name: str, matching: EventFilter) -> None:
        self._runtime = runtime
        leases = runtime.coordination.leases("subscription")
        self._consumer = Consumer(name, matching, runtime.open_feed, leases)

    @classmethod
    def connect(
        cls, name: str, *, types: Iterable[type[Event] | str] = (), start: Start = "now", url: str | None = None
    ) -> Self:
        """Connect to the database and create the subscription if it does not exist.

        Args:
            name: Up to 64 letters, digits, dots, hyphens and underscores.
            types: Classes from `orderwright.events`, or their names. Defaults to all types.
            start: Where a new subscription starts. An existing one always resumes at its checkpoint.
            url: A `postgresql://` URL. Defaults to the database in the settings.

        Returns:
            A subscription. Close it, or use it in a `with` statement.

        Raises:
            CommandRefused: An argument is invalid.
            Misconfigured: The settings are invalid.
            StoreUnavailable: The database is unreachable.
        """
        from orderwright.entrypoints.client.connection import open_runtime

        matching = EventFilter(types=type_names([types] if isinstance(types, str) else types))
        runtime = open_runtime(database_url=url)
        try:
            create_subscription(runtime.open_feed(), name, start)
            return cls(runtime, name, matching)
        except BaseException:
            runtime.close()
            raise

    def run(self, handler: Handler) -> None:
        """Handle events until `stop` is called. Waits while another consumer is active or the database is unreachable.

        Args:
            handler: A regular or async function that takes an `Envelope`. If it raises, the exception's type and stack
                frames go to the `orderwright` logger, and the event is retried at intervals that grow to one minute.
                `SystemExit` and `KeyboardInterrupt` propagate.

        Raises:
            CommandRefused: The subscription was deleted.
            OrderwrightError: An event cannot be read, usually because a newer release wrote it.
        """
        self._consumer.run(handler)

    def catch_up(self, handler: Handler) -> int:
        """Handle the events stored so far, then return. For scheduled jobs and tests.

        Args:
            handler: A function as for `run`. Its exceptions propagate; the next call repeats that event.

        Returns:
            The number of events handled.

        Raises:
            Transient: Another consumer is active, or the database is unreachable.
            CommandRefused: The subscription was deleted.
        """
        return self._consumer.catch_up(handler)

    def stop(self) -> None:
        """Stop this consumer permanently, after the current event. Safe to call from any thread or a signal handler."""
        self._consumer.stop()

    def close(self) -> None:
        """Close the connections. If `run` is active in another thread, call `stop` and join that thread first."""
        self.stop()
        self._runtime.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
