"""Find the user-defined projections that no running process is keeping up to date."""

from collections.abc import Callable, Iterable

from orderwright.application.ports.leases import LeaseRow
from orderwright.application.projections.query_interface import ProjectionStatus
from orderwright.domain.errors import OrderwrightError

NO_PROJECTOR = "no projector holds its lease"
RESTART_ADVICE = "start or restart the projector, which loads custom projections only at startup"


def unassigned(statuses: Iterable[ProjectionStatus], leases: Callable[[], Iterable[LeaseRow]]) -> list[str]:
    """Return the names of custom projections without a lease owner, or none if the leases cannot be read."""
    custom = [status.name for status in statuses if not status.built_in]
    if not custom:
        return []
    try:
        held = {lease.name for lease in leases() if lease.held}
    except OrderwrightError:  # status must stay available during an etcd outage
        return []
    return [name for name in custom if f"projector:{name}" not in held]
