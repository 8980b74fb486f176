"""`orderwright demo`: process sample orders end to end and reconcile the totals."""

import shlex
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer

from orderwright.domain.values import major_units
from orderwright.entrypoints.cli import order_file_options
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.arguments import Encoding
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, Usage
from orderwright.entrypoints.cli.program_name import program
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.cli.submit import print_problems
from orderwright.entrypoints.cli.web import has_web_extra

if TYPE_CHECKING:
    from orderwright.entrypoints.demo.summary import Summary


SEED = 20  # with this seed, the first order (NW-10248) is held, released, declined, retried and delivered
DEFAULT_DATA_DIR = Path(".orderwright/demo")
UNSUPPORTED_FLAGS = ("database_url", "broker_url")


@command(app, "demo", data=True, waits_for_resume=True)
def demo(  # noqa: PLR0913 - one argument per option
    cli: Cli,
    *,
    orders: Annotated[
        Path | None,
        typer.Option(help="your own order file, to use instead of the samples", exists=True, dir_okay=False),
    ] = None,
    shop: order_file_options.FromShop = None,
    mapping: order_file_options.MappingFile = None,
    encoding: Encoding = None,
    sku_from_name: order_file_options.SkuFromName = False,
    include_unpaid: order_file_options.IncludeUnpaid = False,
    workers: Annotated[int, typer.Option(help="number of worker processes", min=1, max=32)] = 3,
    seed: Annotated[int, typer.Option(help="random seed for the fake external services")] = SEED,
    rate: Annotated[float, typer.Option(help="orders submitted per second", min=1)] = 200.0,
    payment_service: Annotated[
        Literal["simulator", "stripe"],
        typer.Option(help="payment gateway for the demo; `stripe` uses a local fake of the Stripe API"),
    ] = "simulator",
    timeout: Annotated[
        float | None,
        typer.Option(
            help="maximum duration in seconds; by default, the demo gives up only if no order makes progress", min=5
        ),
    ] = None,
) -> int:
    """Process the 830 Northwind sample orders, with simulated declines, holds, network faults, shortages and returns.

    The demo also publishes orders with kombu, kills a worker, takes the carrier down, retries a dead letter and rebuilds
    a damaged read model. With --orders, it does none of these.

    Exits with code 0 only if every order finishes, every recovery happens, and the payments and the sales report match
    the gateway's ledger.
    """
    if (given := [name for name in UNSUPPORTED_FLAGS if name in cli.flags]) or cli.config:
        raise Usage(
            f"the demo uses its own database and settings; remove --{(given or ['config'])[0].replace('_', '-')}"
        )
    from orderwright.entrypoints.demo.data_directory import fresh_demo_directory
    from orderwright.entrypoints.demo.progress import Display, LiveDisplay
    from orderwright.entrypoints.demo.run import DemoRun, Interrupted, Options, OrderFileDemo

    if orders and payment_service == "stripe":
        raise Usage("--orders works only with the demo's default payment gateway; remove --payment-service")
    if not orders and any((shop, mapping, encoding, sku_from_name, include_unpaid)):
        raise Usage("--from, --mapping, --encoding, --sku-from-name and --include-unpaid need --orders FILE")
    cli.log_quietly()
    file_options = order_file_options.OrderFileOptions(
        shop=shop, mapping=mapping, encoding=encoding, sku_from_name=sku_from_name, include_unpaid=include_unpaid
    )
    user_orders = _read_orders(cli, orders, file_options) if orders else []
    directory = Path(cli.flags.get("data_dir", DEFAULT_DATA_DIR))
    stripe = payment_service == "stripe"
    options = Options(workers=workers, seed=seed, rate=rate, timeout_s=timeout, stripe=stripe, orders=user_orders)
    run_type = OrderFileDemo if user_orders else DemoRun
    display = LiveDisplay() if sys.stderr.isatty() else Display()
    with stopping() as stopper, fresh_demo_directory(directory), display:
        run = run_type(directory, options, display, stopper.wait)
        try:
            summary = run.execute()
        except Interrupted:
            cli.echo("stopping all processes ...")
            return INTERRUPTED
        finally:
            run.close()
    if cli.output_format != "table":
        cli.object(summary.as_json())
    else:
        _print_summary(summary)
    for problem in summary.problems():
        cli.echo(f"CHECK FAILED: {problem}")
    cli.echo(_next_steps(directory, user_orders[0]["order_id"] if user_orders else "NW-10248"))
    return FAILED if summary.problems() else 0


def _read_orders(cli: Cli, path: Path, options: order_file_options.OrderFileOptions) -> list[dict[str, Any]]:
    from orderwright.application.connectors.imports.converted_batch import preview
    from orderwright.entrypoints.demo.run import MAX_ORDERS

    if not path.is_file():
        raise Usage("--orders needs a regular file, not a pipe")
    with options.open(cli, path, demo=True) as file:
        result = preview(file, keep=MAX_ORDERS)
    report = result.report
    print_problems(cli, report, None)
    skipped = "".join(f", {count} skipped as {reason.replace('_', ' ')}" for reason, count in report.skipped.items())
    cli.echo(f"using {len(result.first_orders)} of {report.read} orders: {report.refused} rejected{skipped}")
    if report.stopped or not result.first_orders:
        raise typer.Exit(FAILED)
    return result.first_orders


def _print_summary(summary: "Summary") -> None:
    from orderwright.entrypoints.demo.techniques import labelled

    if summary.problems():  # in an unfinished run, orders and charges may only be waiting to be stored
        failed = sum(not result.passed for result in summary.techniques.values())
        print(
            f"\nFAILED: {failed} of {len(summary.techniques)} techniques failed, "
            f"{summary.orders - summary.ended} orders unfinished,\n"
            f"{summary.duplicate_charges} of {summary.charges} charges not in the event log"
        )
    else:
        print(
            f"\nPASSED: {summary.missing_orders} of {summary.orders} orders lost, "
            f"{summary.duplicate_charges} of {summary.charges} charges duplicated"
        )
    for name, result in summary.techniques.items():
        print(labelled(name, result.text if result.passed else f"FAILED: {result.text}"))
    if summary.techniques:
        print(labelled("consensus", "needs etcd; try it in docs/failure-tutorial.md"))
    print()
    for name, text in _totals(summary):
        print(labelled(name, text))
    sys.stdout.flush()  # in a pipe, the summary must precede the next steps on standard error


def _totals(summary: "Summary") -> Iterator[tuple[str, str]]:
    outcomes = Counter[str]()
    for (outcome, _, _), count in summary.axes.items():
        outcomes[outcome.replace("_", " ")] += count
    yield "orders", ", ".join(f"{count} {outcome}" for outcome, count in outcomes.most_common()) or "none"
    exchanged = summary.people["exchanged"]
    reshipped = summary.people["reshipped"]
    if exchanged or reshipped:
        submitted = summary.orders - exchanged - reshipped
        yield "", f"= {submitted} submitted + replacements for {exchanged} exchanged and {reshipped} reshipped"
    if summary.techniques:
        yield "", "simulated fraud, declined cards and customers cause cancellations"
    for kind in ("captured", "refunded"):
        for currency, amount in summary.ours[kind].items():
            at_gateway = major_units(summary.theirs[kind].get(currency, 0), currency)
            yield kind, f"{currency} {major_units(amount, currency):,} in the event log, {at_gateway:,} at the gateway"
    for currency, amount in summary.sales.report.items():
        paid = major_units(summary.sales.payments[currency], currency)
        yield "net sales", f"{currency} {major_units(amount, currency):,} reported, {paid:,} paid by any method"
    if summary.techniques:
        yield "", "cards (charged per parcel), gift cards and a marketplace have paid"
    units = " + ".join(f"{summary.stock[name]:,} {name}" for name in ("shipped", "on hand"))
    yield "stock", f"{summary.stock['received']:,} units = {units} + {summary.stock['missed']:,} missing"
    if summary.stock["missed"]:
        yield "", "simulated pickers report missing units, and the shop restocks them"
    faults = sum(summary.faults.values())
    yield "time", f"{summary.ended} orders in {summary.seconds:.1f} s, with {faults} injected errors and lost responses"


def _next_steps(directory: Path, example_id: str) -> str:
    executable = program()
    prerequisite = "" if has_web_extra() else " (after pip install 'orderwright[web]')"
    data_dir_option = f"--data-dir {shlex.quote(str(directory))}"
    return (
        f"\nExplore an order, or open the dashboard{prerequisite}:\n"
        f"  {executable} orders show {shlex.quote(example_id)} {data_dir_option}\n"
        f"  ORDERWRIGHT_SHOW_PERSONAL_DATA=true {executable} web \\\n"
        f"    --serve dashboard --port 0 {data_dir_option}"
    )
