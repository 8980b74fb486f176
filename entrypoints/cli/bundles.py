"""`orderwright bundles`: define the products that are sold under one SKU and shipped as their components."""

from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.support.files.csv_cells import parse_units
from orderwright.entrypoints.cli.arguments import Encoding, checked_id
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage, usage_errors
from orderwright.entrypoints.cli.write_commands import DryRun

if TYPE_CHECKING:
    from orderwright.application.pipeline.bundles.models import BundleComponent

app = group("bundles", "Define the products that are sold under one SKU and shipped as their components.")

COLUMNS = ["bundle", "component", "quantity", "price_weight", "name"]
MAX_LISTED_ORDERS = 10
_WEIGHT_HELP = (
    "the value of one unit of a component, such as its price in cents; the bundle's price is split in proportion. "
    "Required for every component, unless there is only one"
)


@command(app, "set")
def set_bundles(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    sku: Annotated[str | None, typer.Argument(metavar="SKU", help="the bundle's SKU; omit with --file")] = None,
    components: Annotated[
        list[str] | None,
        typer.Option("--component", metavar="SKU:QUANTITY", help="a product and its units in one bundle (repeatable)"),
    ] = None,
    weights: Annotated[
        list[str] | None, typer.Option("--price-weight", metavar="SKU:WEIGHT", help=_WEIGHT_HELP)
    ] = None,
    names: Annotated[
        list[str] | None,
        typer.Option("--name", metavar="SKU:NAME", help="a component's name for packing slips and customs"),
    ] = None,
    file: Annotated[
        Path | None,
        typer.Option(
            help="CSV file with one row per component and the columns `bundle`, `component`, `quantity`, "
            "`price_weight` and, optionally, `name`",
            exists=True,
        ),
    ] = None,
    encoding: Encoding = None,
    dry_run: DryRun = False,
) -> None:
    """Define a bundle, or replace its components. Orders that were already accepted do not change.

    A file sets all of its bundles or, after an error, none. Bundles that it does not list remain.
    """
    from orderwright.application.pipeline.bundles.csv_file import read_bundles

    if file is not None and not (sku or components or weights or names):
        bundles, warnings = read_bundles(file, encoding=encoding)
    elif file is None and sku and components:
        bundles, warnings = {checked_id(sku, "SKU"): _components(components, weights or [], names or [])}, []
    else:
        raise Usage("specify either SKU with at least one --component, or --file")
    cli.echo(*warnings)
    with cli.runtime() as runtime:
        changes = runtime.bundle_catalog().set(bundles, actor=cli.actor, dry_run=dry_run)
    for change, parts in zip(changes, bundles.values(), strict=True):
        contents = ", ".join(f"{part.quantity} x {part.sku}" for part in parts)
        cli.echo(f"{'dry run: ' if dry_run else ''}bundle {change.sku} {change.status}: {contents}")
        if change.warning:
            cli.echo(f"warning: bundle {change.sku}: {change.warning}")
        if orders := change.waiting_orders:
            cli.echo(
                f"warning: {len(orders)} earlier order(s) wait for {change.sku} as an ordinary product, such as "
                f"{', '.join(orders[:MAX_LISTED_ORDERS])}. Cancel them, or receive assembled units for them"
            )


@command(app, "list", data=True)
def list_bundles(cli: Cli) -> None:
    """List the bundles, with one row per component."""
    from orderwright.application.back_office.api.bundles import to_models

    with cli.runtime() as runtime:
        catalog = runtime.bundle_catalog()
        recipes = catalog.all()
        bundles = list(to_models(list(recipes.items())))
        for bundle, recipe in zip(bundles, recipes.values(), strict=True):
            if warning := catalog.warning(recipe):
                cli.echo(f"warning: bundle {bundle.sku}: {warning}")
    rows = [(bundle.sku, *asdict(part).values()) for bundle in bundles for part in bundle.components]
    empty = "no bundles: define one with `orderwright bundles set SKU --component SKU:QUANTITY`"
    cli.rows([dict(zip(COLUMNS, row, strict=True)) for row in rows], COLUMNS, empty=empty)


@command(app, "remove")
def remove(
    cli: Cli, sku: Annotated[str, typer.Argument(metavar="SKU", help="the bundle's SKU")], *, dry_run: DryRun = False
) -> None:
    """Remove a bundle. Orders that were already accepted do not change."""
    sku = checked_id(sku, "SKU")
    with cli.runtime() as runtime:
        runtime.bundle_catalog().remove(sku, actor=cli.actor, dry_run=dry_run)
    cli.echo(f"{'dry run: ' if dry_run else ''}bundle {sku} removed: new orders need stock of {sku} itself")


def _components(components: list[str], weights: list[str], names: list[str]) -> "list[BundleComponent]":
    from orderwright.application.pipeline.bundles.models import BundleComponent

    parts = []
    for text in components:
        sku, _, quantity = text.rpartition(":")
        if not sku:
            raise Usage(f"--component {text}: expected SKU:QUANTITY, such as CUP:2")
        parts.append(
            BundleComponent(sku=checked_id(sku, "--component"), quantity=_number(quantity, "--component", text))
        )
    for text in weights:
        index, weight = _find(parts, "--price-weight", text)
        parts[index] = replace(parts[index], price_weight=_number(weight, "--price-weight", text))
    for text in names:
        index, name = _find(parts, "--name", text)
        parts[index] = replace(parts[index], name=name)
    return parts


def _find(parts: "list[BundleComponent]", flag: str, text: str) -> tuple[int, str]:
    """Return the index of the component that `SKU:VALUE` names, and the value. Both may contain colons."""
    matches = [(len(part.sku), index) for index, part in enumerate(parts) if text.startswith(f"{part.sku}:")]
    if not matches:
        raise Usage(f"{flag} {text}: expected the SKU of a --component, a colon and the value")
    length, index = max(matches)
    return index, text[length + 1 :]


def _number(number: str, flag: str, text: str) -> int:
    with usage_errors(f"{flag} {text}: "):
        return parse_units(number, "the number")
