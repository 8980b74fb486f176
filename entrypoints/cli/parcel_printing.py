"""`orderwright parcels labels`, `forms`, `slips` and `addresses`: save the parcels' documents as one file."""

import errno
import os
import shlex
import sys
import tempfile
from dataclasses import dataclass, replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_count
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, REFUSED
from orderwright.entrypoints.cli.parcels import app

if TYPE_CHECKING:
    from collections.abc import Callable

Orders = Annotated[
    list[str] | None,
    typer.Argument(
        help="IDs of the orders to print documents for (default: all parcels waiting to ship)", metavar="[ORDER]..."
    ),
]
Parcels = Annotated[
    list[str] | None,
    typer.Option(
        help="parcel to print a document for, as ORDER/NUMBER, such as SHOP-7/2; if you pass exactly one ORDER "
        "argument, NUMBER alone is enough"
    ),
]
Warehouse = Annotated[
    str | None, typer.Option(help="print documents only for the parcels that are waiting to ship from this warehouse")
]
File = Annotated[Path | None, typer.Option(help="the file to write, or - for standard output", dir_okay=False)]
Unprinted = Annotated[
    bool, typer.Option("--unprinted", help="omit the parcels whose current version was already downloaded")
]


@dataclass(frozen=True, slots=True, kw_only=True)
class PrintOptions:
    orders: Orders = None
    parcel: Parcels = None
    warehouse: Warehouse = None
    file: File = None


@command(app, "labels")
def labels(cli: Cli, options: PrintOptions, *, unprinted: Unprinted = False) -> int:
    """Save shipping labels as one printable file, and list the parcels that have no label.

    An order ID selects the order's unshipped parcels, or all its parcels if none is left to ship. Exits with code 4 if
    the file is incomplete, and with code 3 if no file was written. The parcels in the file count as printed.

    PDF labels keep the carrier's page sizes. PNG labels become a black-and-white PDF whose short side is 4 inches,
    unless the image specifies 150 dpi or more. Send ZPL labels to the printer as raw data. SVG labels become a
    self-contained HTML file with a new sheet for each parcel. Return labels use the same file types.

    In a PDF file, a parcel's paper customs forms follow its label. Otherwise, print them with `parcels forms`.
    """
    return _save(cli, "labels", options, unprinted=unprinted)


@command(app, "forms")
def forms(cli: Cli, options: PrintOptions) -> int:
    """Save the customs forms that must travel with the parcels on paper as one printable file."""
    return _save(cli, "forms", options)


@command(app, "slips")
def slips(cli: Cli, options: PrintOptions, *, unprinted: Unprinted = False) -> int:
    """Save packing slips as one printable HTML file."""
    return _save(cli, "slips", options, unprinted=unprinted)


@command(app, "addresses")
def addresses(cli: Cli, options: PrintOptions, *, unprinted: Unprinted = False) -> int:
    """Save addresses, weights and amounts to collect as a CSV file for a carrier's portal.

    If the name of --file ends in .xlsx, the file is a spreadsheet with text cells. The parcels in the file count as
    printed. The exit codes are those of `parcels labels`.
    """
    return _save(cli, "addresses", options, unprinted=unprinted)


def write_document(
    cli: Cli, content: bytes, media_type: str, file: Path | None, *, default_name: str, keep_earlier: bool = False
) -> None:
    """Write a printable file. A new file is readable only by its owner, because it contains addresses.

    With `keep_earlier`, an existing file is renamed instead of overwritten.
    """
    file = _destination(file, default_name, media_type)
    if str(file) == "-":
        sys.stdout.buffer.write(content)
        return
    if keep_earlier and _is_earlier_batch(file):
        names = (file.with_stem(f"{file.stem}-{number}") for number in count(1))
        earlier = file.rename(next(name for name in names if not name.exists()))
        cli.echo(f"renamed the earlier {file} to {earlier}; delete it once you have used it")
    file.touch(mode=0o600)
    file.write_bytes(content)
    cli.echo(f"wrote {file}")


def _destination(file: Path | None, default_name: str, media_type: str) -> Path:
    """Return the path to write. Raises `CommandRefused` if its extension is that of another format."""
    from orderwright.application.back_office.shipping.batch_types import FILE_SUFFIXES

    suffix = FILE_SUFFIXES[media_type]
    file = file or Path(default_name + suffix)
    if file.suffix.lower() in {*FILE_SUFFIXES.values(), ".png", ".svg"} - {suffix}:
        raise CommandRefused(
            f"the file extension does not match the document's format ({media_type}); use --file "
            f"{file.with_suffix(suffix)}"
        )
    return file


def _is_earlier_batch(file: Path) -> bool:
    return file.is_file() and not file.is_symlink() and file.stat().st_size > 0


def _check_writable(file: Path, content: bytes, *, keep_earlier: bool) -> None:
    """Raise `OSError` if `write_document` would fail for lack of permission or space. Leave the file as it is."""
    if str(file) == "-":
        return
    directory = file.resolve().parent
    is_new = not file.exists() or (keep_earlier and _is_earlier_batch(file))
    try:
        if not is_new and (file.is_dir() or not os.access(file, os.W_OK)):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        if is_new or (file.is_file() and os.access(directory, os.W_OK)):
            with tempfile.TemporaryFile(dir=directory) as trial:
                trial.write(content)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(file)) from error


def _save(cli: Cli, kind: str, options: PrintOptions, *, unprinted: bool = False) -> int:
    from orderwright.application.back_office.shipping.batch_types import CSV, XLSX, PrintBatch, Selection
    from orderwright.entrypoints.bootstrap.web import api_backend

    orders = options.orders or []
    parcels = options.parcel or []
    if len(orders) == 1 and parcels and all(number.isdecimal() for number in parcels):
        orders, parcels = [], [f"{orders[0]}/{number}" for number in parcels]
    selection = Selection(
        orders=orders,
        parcels=parcels,
        pick_list=not (orders or parcels),
        warehouse=options.warehouse,
        unprinted=unprinted,
    )

    def check_destination(content: bytes, media_type: str) -> None:
        _check_writable(_destination(options.file, kind, media_type), content, keep_earlier=unprinted)

    with cli.runtime() as runtime:
        print_batches = replace(api_backend(runtime).print_batches(), check_destination=check_destination)
        is_spreadsheet = options.file is not None and options.file.suffix.lower() == ".xlsx"
        builders: dict[str, Callable[..., PrintBatch]] = {
            "labels": print_batches.labels,
            "forms": print_batches.forms,
            "slips": print_batches.slips,
            "addresses": partial(print_batches.addresses, media_type=XLSX if is_spreadsheet else CSV),
        }
        batch = builders[kind](selection, actor=cli.actor)
    for item in batch.skipped:
        cli.echo(f"skipped {item.order_id}{f'/{item.number}' if item.number else ''}: {item.reason}")
    if not batch.content:
        reason = ": the pick list has nothing to print; to print specific orders, pass their IDs"
        cli.echo("no file was written" + ("" if batch.skipped else reason))
        return REFUSED  # a script must not go on to print an older file
    try:
        # The parcels in an earlier file already count as printed, so `--unprinted` would never return them again.
        write_document(cli, batch.content, batch.media_type, options.file, default_name=kind, keep_earlier=unprinted)
    except OSError:  # a pipe or a device can fail only while it receives the content
        if unprinted:
            again = shlex.join(word for name in batch.parcels for word in ("--parcel", name))
            cli.echo(f"the parcels already count as printed; to get them, run: orderwright parcels {kind} {again}")
        raise
    if str(options.file) != "-":
        cli.echo(f"the file has {format_count(len(batch.parcels), 'parcel')}")
    if batch.forms_left_out:
        left_out = ", ".join(batch.forms_left_out)
        cli.echo(f"the file lacks the paper customs forms of {left_out}; print them with `orderwright parcels forms`")
    if batch.without_weight:
        cli.echo(
            f"warning: the file has no weight for {', '.join(batch.without_weight)}, because a product has none; "
            "weigh each of these parcels, and enter its weight in the portal"
        )
    if batch.has_more:
        cli.echo(
            "the pick list has more parcels than fit in one batch; to print the rest, print this file, and then run "
            + ("the command with the remaining order IDs" if kind == "forms" else "the command with --unprinted")
        )
    return PARTIAL if batch.skipped or batch.has_more or batch.forms_left_out else OK
