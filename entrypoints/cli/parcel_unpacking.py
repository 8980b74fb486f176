"""`orderwright parcels unpack`, the command that answers a needs-attention item about a packed parcel."""

from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.orders import OrderId
from orderwright.entrypoints.cli.parcels import Number, app
from orderwright.entrypoints.cli.write_command_options import DryRun, Key, checked_id, execute


@command(app, "unpack")
def unpack(cli: Cli, *, order_id: OrderId, parcel: Number = None, key: Key = "", dry_run: DryRun = False) -> int:
    """Report that a packed parcel's box is empty and its units are back on the shelf."""
    from orderwright.application.shipping.packing import UnpackParcel

    return execute(cli, UnpackParcel(checked_id(order_id), parcel=parcel), key=key, dry_run=dry_run)
