"""Ship one plan of a batch."""

from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, PlannedShipment
from orderwright.application.pipeline.commands.result import CommandResult
from orderwright.domain.errors import CommandRefused


def ship_plan(shipper: BatchShipper, plan: PlannedShipment) -> CommandResult:
    """Return the plan's result, or raise its refusal."""
    [outcome] = shipper.ship_all([plan])
    if isinstance(outcome, CommandRefused):
        raise outcome
    return outcome
