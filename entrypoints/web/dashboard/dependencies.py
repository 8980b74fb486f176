"""The dashboard's view of the runtime, which creates each service on first use and then reuses it."""

from typing import TYPE_CHECKING

from orderwright.application.concurrency.ttl_cache import TtlCache
from orderwright.application.doctor.pipeline_overview import SHORT_TTL_S

if TYPE_CHECKING:
    from orderwright.application.commands.handler import CommandHandler
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.shipping.label_and_slip_batches import PrintBatchBuilder
    from orderwright.entrypoints.bootstrap import Runtime, WebUsers


class DashboardServices:
    """The application services that all request threads share."""

    def __init__(self, runtime: "Runtime") -> None:
        self.runtime = runtime
        self.attention_counts = TtlCache(SHORT_TTL_S, lambda: runtime.queries.attention.counts())  # noqa: PLW0108 - connects on first use
        self.shops = TtlCache(SHORT_TTL_S, runtime.queries.shops)
        self.recent_accesses = TtlCache(3_600, set[tuple[str, str]])

    @property
    def users(self) -> "WebUsers":
        """The store of dashboard users and sessions."""
        return self.runtime.web_users()

    @property
    def handler(self) -> "CommandHandler":
        """The handler for order commands."""
        return self.runtime.handler()

    @property
    def dead_letters(self) -> "DeadLetterManager":
        """The dead letter manager."""
        return self.runtime.dead_letter_manager()

    @property
    def print_batches(self) -> "PrintBatchBuilder":
        """Builds files of labels and packing slips."""
        return self.runtime.queries.print_batches(self.users.log_data_access)
