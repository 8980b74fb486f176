"""Poll the payment provider's API (Stripe) for events whose webhooks never arrived.

This module saves each fetched event in the table of incoming webhooks, and Orderwright then processes the event like a
webhook. Orders therefore receive payment updates even if a webhook is lost or the shop has not set up webhooks.
"""

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from typing import Protocol

from orderwright.application.ports.incoming_webhooks import WebhookEvent

POLL_INTERVAL = timedelta(minutes=1)
OVERLAP = timedelta(minutes=5)
"""An event may appear in the list after newer ones. The inbox drops the duplicates."""

ListEvents = Callable[[datetime], Iterable[tuple[datetime, WebhookEvent]]]
"""Lists the events since a time, in any order, each with its creation time at the provider."""


class CursorInbox(Protocol):
    def add(self, webhook: WebhookEvent) -> bool: ...

    def claim_cursor(self, interval: timedelta) -> datetime | None: ...

    def advance_cursor(self, position: datetime) -> None: ...


def catch_up(inbox: CursorInbox, list_events: ListEvents, interval: timedelta = POLL_INTERVAL) -> None:
    """Store new events, then advance the cursor. Do nothing if any worker began a poll within `interval`."""
    if (position := inbox.claim_cursor(interval)) is None:
        return
    for created, event in list_events(position - OVERLAP):
        inbox.add(event)
        position = max(position, created)
    inbox.advance_cursor(position)
