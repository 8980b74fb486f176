"""Application services that all dashboard requests share. Each is created on first use and then reused."""

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import TYPE_CHECKING

from orderwright.application.concurrency.ttl_cache import TtlCache
from orderwright.application.queries.pipeline_overview import SHORT_TTL_S
from orderwright.application.shipping.label_and_slip_batches import PrintBatchBuilder
from orderwright.domain.process.order_problems import Kind
from orderwright.entrypoints.bootstrap.web_users import WebUsers, web_users

if TYPE_CHECKING:
    from orderwright.application.breakers.operator_actions import BreakerControl
    from orderwright.application.commands.handler import CommandHandler
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.settings.editor import SettingsEditor
    from orderwright.entrypoints.bootstrap import Runtime


class DashboardServices:
    """The application services that all request threads share."""

    def __init__(self, runtime: "Runtime") -> None:
        self.runtime = runtime
        self.attention_counts = TtlCache(SHORT_TTL_S, self._count_attention_items)

    @cached_property
    def users(self) -> WebUsers:
        """The store of dashboard users and sessions."""
        return web_users(self.runtime)

    @cached_property
    def handler(self) -> "CommandHandler":
        """The handler for order commands."""
        return self.runtime.handler()

    @cached_property
    def dead_letters(self) -> "DeadLetterManager":
        """The dead letter manager."""
        return self.runtime.dead_letter_manager()

    @cached_property
    def breakers(self) -> "BreakerControl":
        """The circuit breaker controls."""
        return self.runtime.breakers.control()

    @cached_property
    def settings(self) -> "SettingsEditor":
        """The editor for live settings."""
        return self.runtime.live_settings.editor()

    @cached_property
    def print_batches(self) -> PrintBatchBuilder:
        """Builds files of labels and packing slips."""
        return PrintBatchBuilder(
            self.runtime.queries.pick_list, self.runtime.queries.label_documents, self.users.log_data_access
        )

    @cached_property
    def tracking_url(self) -> Callable[[str, str], str]:
        """Maps a carrier and a tracking number to a URL, or to "" if none is known."""
        return self.runtime.queries.tracking_url()

    def _count_attention_items(self) -> Mapping[Kind, int]:
        return self.runtime.queries.attention.counts()
