"""Build the worker that processes incoming webhooks."""

from orderwright.application.commands.handler import CommandHandler
from orderwright.entrypoints.bootstrap.runtime import Runtime
from orderwright.workers.webhooks.inbox import InboxProcessor


def inbox_processor(runtime: Runtime) -> InboxProcessor:
    """Build the processor. Its command handler needs no access to customer keys."""
    send_wakeups = runtime.messaging.announce()
    handler = CommandHandler(store=runtime.storage.store(), announce=send_wakeups, policy=runtime.policy())
    return InboxProcessor(runtime.hints.kept(), runtime.hints.look_again(), handler, send_wakeups)
