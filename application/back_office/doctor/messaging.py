"""Health checks for the messages that Orderwright exchanges with other systems.

The checks report these conditions:

- Submitted orders have waited too long in the transactional outbox table.
- Incoming webhooks have waited too long, or their processing has failed.
- Deliveries of outgoing webhooks to an endpoint are delayed, or the endpoint returned HTTP 410 (Gone).
- A subscription's handler fails, or its consumer is behind.
"""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.intake.outbox_interface import Outbox
from orderwright.application.pipeline.ports.event_feed import SubscriptionStatus
from orderwright.application.pipeline.ports.incoming_webhooks import WebhookCounts
from orderwright.application.pipeline.ports.outgoing_webhooks import EndpointStatus
from orderwright.application.pipeline.queries.display_formatting import format_duration
from orderwright.domain.event_summary_formatting import format_count

MAX_OUTBOX_WAIT = timedelta(minutes=1)
MAX_INBOX_WAIT = timedelta(minutes=1)
MAX_ENDPOINT_LAG_S = 300.0


def outbox(table: Outbox | None) -> Iterator[Finding]:
    """Check that orders leave the outbox, if one is configured. The dead-letter check reports rejected orders."""
    if table is None:
        return
    table.check_privileges()
    pending, age = table.backlog()
    why = f"pending orders: {pending}"
    if age <= MAX_OUTBOX_WAIT:
        yield Finding.ok("outbox", why)
    else:
        why += f"; the oldest has waited {age.total_seconds():.0f} s"
        fix = "run `orderwright intake` with `outbox_url` set, and check its log and the `intake_open` setting"
        yield Finding.fail("outbox", why, fix=fix)


def incoming_webhooks(stats: WebhookCounts) -> Iterator[Finding]:
    """Check the inbox. Yields nothing if it holds no webhooks."""
    if stats.polling_fails_since:
        why = f"polling the payment provider's events has failed since {stats.polling_fails_since:%Y-%m-%d %H:%M} UTC"
        yield Finding.warn(
            "payment provider events", why, fix="check the worker's log and the payment provider's API key"
        )
    if stats.newest is None:
        return
    if stats.oldest_wait > MAX_INBOX_WAIT:
        why = f"unprocessed webhooks: {stats.waiting}; the oldest has waited {stats.oldest_wait.total_seconds():.0f} s"
        why += f": {stats.error}" if stats.error else ""
        fix = "make sure that `orderwright web --serve webhooks` is running, and check its log"
        yield Finding.warn("incoming webhooks", why, fix=fix)
    elif stats.abandoned:
        why = f"{stats.abandoned} webhooks could not be processed: {stats.error}"
        fix = "review the failed webhooks in the dashboard or logs of the service that sent them"
        yield Finding.warn("incoming webhooks", why, fix=fix)
    else:
        why = f"{stats.received} webhook(s) received in the last day, the newest at {stats.newest:%Y-%m-%d %H:%M} UTC"
        yield Finding.ok("incoming webhooks", why)


def outgoing_webhooks(endpoints: Sequence[EndpointStatus]) -> Iterator[Finding]:
    """Yield one finding, or none without endpoints. The dead-letter check reports deliveries that failed."""
    if problems := [problem for endpoint in endpoints if (problem := _problem(endpoint))]:
        yield Finding.warn("outgoing webhooks", "; ".join(why for why, _ in problems), fix=problems[0][1])
    elif endpoints:
        enabled, pending = sum(each.enabled for each in endpoints), sum(each.pending for each in endpoints)
        why = f"{enabled} of {len(endpoints)} endpoints enabled, {pending} deliveries pending"
        yield Finding.ok("outgoing webhooks", why)


def subscriptions(statuses: Sequence[SubscriptionStatus]) -> Iterator[Finding]:
    """Yield one finding for each subscription of a Python program."""
    for status in statuses:
        if status.is_internal:
            continue
        check = f"subscription {status.name}"
        behind = f"{format_count(status.lag, 'event')} and {format_duration(status.lag_s)} behind the event log"
        if status.error:
            skip = f"orderwright subscriptions skip {status.name} {status.next_position} --reason ..."
            fix = f"fix the error in the subscriber's log, or skip the event with `{skip}`"
            yield Finding.fail(check, f"the handler raised {status.error}, and is {behind}", fix=fix)
        elif status.lag_s > status.max_lag_s:
            delete = f"orderwright subscriptions delete {status.name}"
            fix = f"make sure that the subscriber is running; if you no longer need it, run `{delete}`"
            yield Finding.warn(check, f"the subscriber is {behind}", fix=fix)
        else:
            yield Finding.ok(
                check, f"at {status.position} of {(status.next_position or status.position + 1) + status.lag - 1}"
            )


def _problem(endpoint: EndpointStatus) -> tuple[str, str] | None:
    """Return an endpoint's problem and its fix."""
    if not endpoint.enabled and endpoint.last_error == "HTTP 410":
        why = f"endpoint {endpoint.id} was disabled because it responded with HTTP 410"
        return why, f"enable the endpoint with `orderwright webhooks enable {endpoint.id}`, or remove the endpoint"
    if not endpoint.enabled or endpoint.lag_s < MAX_ENDPOINT_LAG_S:
        return None
    why = f"endpoint {endpoint.id} is {endpoint.lag_s / 60:.0f} minutes behind"
    inspect = f"list the pending webhooks with `orderwright webhooks deliveries {endpoint.id} --state pending`"
    if endpoint.last_error:
        return f"{why} ({endpoint.last_error})", inspect
    return why, f"check that `orderwright webhook-sender` is running, then {inspect}"
