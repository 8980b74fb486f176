"""The broker: a way to it, and announcing work over it."""

from contextlib import ExitStack, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from orderwright.application.engine.wakeups import SendWakeUps, patiently
from orderwright.application.settings.model import Settings
from orderwright.domain.errors import BrokerUnavailable
from orderwright.entrypoints.bootstrap.queues import DEAD_QUEUE, QUEUES
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.wakeups import WakeUps

if TYPE_CHECKING:
    from orderwright.infrastructure.messaging.broker import Broker


class Messaging:
    """Connects when it is asked for something; what it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, opened: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._opened = opened
        self._wake_ups: WakeUps | None = None

    def broker(self) -> "Broker":
        """The broker. Only a `pgmq://` that names no database has its queues in ours."""
        from orderwright.infrastructure.messaging.broker import connect

        settings = BrokerSettings(
            url=self._settings.broker_url.get_secret_value(),
            dead_queue=DEAD_QUEUE,
            visibility_timeout_s=self._settings.visibility_timeout_s,
            ca=self._settings.broker_ca,
            certificate=self._settings.broker_cert,
            key=self._settings.broker_key,
            message_keys=self._settings.message_keys_file,
        )
        return connect(replace(settings, dsn=self._queues()) if settings.needs_dsn else settings)

    def _queues(self) -> str:
        """Past the pooler, if we can: a session of one's own hears of messages instead of asking for them."""
        self._storage.migrated()
        return self._storage.direct()

    def declared(self) -> "Broker":
        """With its queues. Consumers declare again whenever they connect, so a broker that is away is no reason not to start."""
        broker = self.broker()
        with suppress(BrokerUnavailable):
            broker.declare(QUEUES)
        return broker

    def wake_ups(self) -> WakeUps:
        """Where work is announced."""
        if self._wake_ups is None:
            broker = self.broker()  # a wake-up that is lost costs time only, and so does the disk
            publisher = replace(broker, settings=replace(broker.settings, durable=False)).publisher()
            self._opened.callback(publisher.close)
            with suppress(BrokerUnavailable):
                publisher.declare([*QUEUES, DEAD_QUEUE])
            self._wake_ups = WakeUps(publisher)
        return self._wake_ups

    def announce(self) -> SendWakeUps:
        """Announces work after a commit; a broker that is away is logged, not raised."""
        return patiently(self.wake_ups().announce)
