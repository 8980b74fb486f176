"""Health check for outgoing webhooks.

The check reports an endpoint if deliveries to the endpoint are delayed, or if the endpoint returned HTTP 410 (Gone).
"""

from collections.abc import Iterator, Sequence

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.outgoing_webhooks import EndpointStatus

CHECK = "outgoing webhooks"
MAX_LAG_S = 300.0


def examine(endpoints: Sequence[EndpointStatus]) -> Iterator[Finding]:
    """Yield one finding, or none without endpoints. The dead-letter check reports deliveries that failed."""
    if problems := [problem for endpoint in endpoints if (problem := _problem(endpoint))]:
        yield Finding.warn(CHECK, "; ".join(why for why, _ in problems), fix=problems[0][1])
    elif endpoints:
        enabled, pending = sum(each.enabled for each in endpoints), sum(each.pending for each in endpoints)
        why = f"{enabled} of {len(endpoints)} endpoints enabled, {pending} deliveries pending"
        yield Finding.ok(CHECK, why)


def _problem(endpoint: EndpointStatus) -> tuple[str, str] | None:
    """Return an endpoint's problem and its fix."""
    if not endpoint.enabled and endpoint.last_error == "HTTP 410":
        why = f"endpoint {endpoint.id} was disabled because it responded with HTTP 410"
        return why, f"enable the endpoint with `orderwright webhooks enable {endpoint.id}`, or remove the endpoint"
    if not endpoint.enabled or endpoint.lag_s < MAX_LAG_S:
        return None
    why = f"endpoint {endpoint.id} is {endpoint.lag_s / 60:.0f} minutes behind"
    inspect = f"list the pending webhooks with `orderwright webhooks deliveries {endpoint.id} --state pending`"
    if endpoint.last_error:
        return f"{why} ({endpoint.last_error})", inspect
    return why, f"check that `orderwright webhook-sender` is running, then {inspect}"
