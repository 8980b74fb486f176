"""Everything that a role or a command is made of, in named parts."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING, Self

from orderwright.application.commands.handler import CommandHandler
from orderwright.application.settings.model import Settings
from orderwright.application.support.health import Heartbeat, NullHeartbeat
from orderwright.domain.process import Policy
from orderwright.entrypoints.bootstrap import role_config
from orderwright.entrypoints.bootstrap.alerts import Alerts
from orderwright.entrypoints.bootstrap.breakers import BreakerFactory
from orderwright.entrypoints.bootstrap.broker_admin import BrokerAdmin
from orderwright.entrypoints.bootstrap.coordination import Coordination
from orderwright.entrypoints.bootstrap.dead_letters import review
from orderwright.entrypoints.bootstrap.gateway import Gateway
from orderwright.entrypoints.bootstrap.live_settings import LiveSettings
from orderwright.entrypoints.bootstrap.maintenance import Maintenance
from orderwright.entrypoints.bootstrap.messaging import Messaging
from orderwright.entrypoints.bootstrap.privacy import Customers
from orderwright.entrypoints.bootstrap.queries import Queries
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.entrypoints.bootstrap.webhooks import Webhooks

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager


class Runtime:
    """Its parts connect when they are asked for something, and are closed together, in reverse order, the embedded server last."""

    def __init__(self, settings: Settings) -> None:
        opened = self._opened = ExitStack()
        self.settings = settings
        self.storage = Storage(settings, opened)
        self.messaging = Messaging(settings, self.storage, opened)
        self.broker_admin = BrokerAdmin(self.messaging)
        self.coordination = Coordination(settings, self.storage, opened)
        self.live = LiveSettings(settings, self.storage, opened)
        self.breaking = BreakerFactory(settings, self.storage, self.live, opened)
        self.gateway = Gateway(settings, opened)
        self.hints = Webhooks(settings, self.storage, opened)
        self.queries = Queries(settings, self.storage, self.live, self.breaking, self.review)
        self.maintenance = Maintenance(settings, self.storage)
        self.customers = Customers(settings, self.storage)
        self.staff = Alerts(settings, self.storage, opened)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close whatever was opened."""
        self._opened.close()

    def closing(self, close: Callable[[], object]) -> None:
        """Call this at the end, too."""
        self._opened.callback(close)

    def pulse(self, role: str) -> Heartbeat | NullHeartbeat:
        """Where the loop of a role shows that it turns; it goes away when everything is closed."""
        folder = self.settings.runtime_dir
        if folder is None:
            return NullHeartbeat()
        heart = Heartbeat(folder, role, live_s=self.settings.stuck_s)
        self.closing(heart.close)
        return heart

    def policy(self) -> Policy:
        """The process manager's durations."""
        return role_config.policy(self.settings)

    def handler(self, *, dry_run: bool = False) -> CommandHandler:
        """Create the command handler. `dry_run` skips the master key check, which stores a key on first use."""
        return CommandHandler(
            store=self.storage.store(),
            announce=self.messaging.announce(),
            policy=self.policy(),
            warehouses=[place.id for place in self.settings.warehouses],
            key_store=self.storage.unchecked_safe() if dry_run else self.storage.safe(),
        )

    def review(self) -> "DeadLetterManager":
        """What a person does about dead letters."""
        return review(self.settings, self.storage, self.messaging, self._opened)
