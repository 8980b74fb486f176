"""Manage the set of projections that are in use.

This module loads the custom projections, finds those that no running process is keeping up to date, and decides which
projections an operator's command may change.
"""

from collections import Counter
from collections.abc import Callable, Iterable

from orderwright.application.pipeline.ports.leases import LeaseRow
from orderwright.application.pipeline.projections.projection import Projection, instantiate
from orderwright.application.pipeline.projections.query_interface import ProjectionStatus
from orderwright.application.support.import_errors import describe_import_error
from orderwright.application.support.user_code import import_object
from orderwright.domain.errors import CommandRefused, Misconfigured, OrderwrightError

NO_PROJECTOR = "no projector holds its lease"


def load_custom(paths: Iterable[str], built_in: Iterable[Projection]) -> list[Projection]:
    """Import the projections that `paths` name. Raises `Misconfigured` if one fails to load or reuses a name."""
    custom = [_load(path) for path in dict.fromkeys(paths)]
    models = [*built_in, *custom]
    names = Counter(f"projection name {model.name}" for model in models)
    names.update(f"table name {table.name}" for model in models for table in model.tables)
    if repeated := [name for name, count in names.items() if count > 1]:
        raise Misconfigured(f"projections: the {repeated[0]} is already in use; choose another")
    return custom


def require_unused(name: str, in_use: Iterable[Projection]) -> None:
    """Raise `CommandRefused` if the projection is in use, so that its live tables must not be dropped."""
    if name in {model.name for model in in_use}:
        raise CommandRefused(
            f"cannot drop the projection {name}, because it is in use. To drop a custom projection, first remove "
            "it from the `projections` setting. To keep the live tables and drop only their rebuild and rollback "
            "copies, use --keep-live"
        )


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


def advise_on_unassigned(name: str) -> str:
    """Return what to do about a projection without a projector. Only the projector's settings tell if it is in use."""
    return (
        "start or restart the projector, which loads custom projections only at startup. If you have removed "
        f"{name} from the `projections` setting, run `orderwright projections drop {name}` instead"
    )


def _load(path: str) -> Projection:
    try:
        return instantiate(import_object(path))
    except (Exception, SystemExit) as error:  # the constructor can raise anything
        raise Misconfigured(f"projections: {path} cannot be loaded: {describe_import_error(error)}") from error
