"""Health checks that report incoming webhooks whose processing is pending or has failed."""

from collections.abc import Iterator

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.incoming_webhooks import WebhookCounts


def examine(stats: WebhookCounts) -> Iterator[Finding]:
    """Check the inbox. Yields nothing if it holds no webhooks."""
    if stats.polling_fails_since:
        why = f"polling the payment provider's events has failed since {stats.polling_fails_since:%Y-%m-%d %H:%M} UTC"
        yield Finding.warn("provider events", why, fix="check the worker's log and the payment provider's API key")
    if stats.newest is None:
        return
    if stats.waiting:
        why = f"{stats.waiting} webhooks are waiting to be processed{f': {stats.error}' if stats.error else ''}"
        fix = "make sure that `orderwright web --serve webhooks` is running, and check its log"
        yield Finding.warn("hints", why, fix=fix)
    elif stats.abandoned:
        why = f"{stats.abandoned} webhooks could not be processed: {stats.error}"
        fix = "review the failed webhooks in the dashboard or logs of the service that sent them"
        yield Finding.warn("hints", why, fix=fix)
    else:
        why = f"{stats.received} webhook(s) received in the last day, the newest at {stats.newest:%Y-%m-%d %H:%M} UTC"
        yield Finding.ok("hints", why)
