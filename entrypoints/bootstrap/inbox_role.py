"""Build the worker that processes incoming webhooks."""

from orderwright.application.commands.handler import CommandHandler
from orderwright.entrypoints.bootstrap.runtime import Runtime
from orderwright.workers.webhooks.inbox import InboxProcessor


def inbox_processor(runtime: Runtime) -> InboxProcessor:
    """Build the processor. Its command handler needs no access to customer keys."""
    send_wakeups = runtime.messaging.wakeup_sender()
    handler = CommandHandler(store=runtime.storage.store(), send_wakeups=send_wakeups, policy=runtime.policy())
    return InboxProcessor(runtime.webhooks.inbox(), runtime.webhooks.status_fetcher(), handler, send_wakeups)
