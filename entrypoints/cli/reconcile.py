"""`orderwright reconcile`: check Orderwright's payment and stock records.

Payments are compared with the payment gateway's ledger. Stock is compared with the orders and, optionally, with a
physical stock count.
"""

from collections.abc import Iterator, Mapping
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, NamedTuple

import typer

from orderwright.application.pipeline.damaged_orders import omitted_orders
from orderwright.application.pipeline.queries.display_formatting import format_money
from orderwright.domain.event_summary_formatting import format_time
from orderwright.domain.id_encoding import encode_id
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.arguments import (
    Encoding,
    QuantityColumn,
    SkuColumn,
    check_column_options,
    parse_time_option,
)
from orderwright.entrypoints.cli.command_decorator import GATEWAY_OPTIONS, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED, Usage
from orderwright.entrypoints.cli.output import progress

if TYPE_CHECKING:
    from orderwright.application.back_office.stock.stock_csv import ColumnNames
    from orderwright.domain.reconciliation.exported_payments import ExportedPayment
    from orderwright.domain.reconciliation.ledgers import Difference
    from orderwright.entrypoints.bootstrap import Runtime

COLUMNS = ["kind", "order_id", "subject", "here", "there"]
NOT_CHECKED = (
    "checked only the changes since {}. Not checked: older differences, edits to older events or gateway entries, and "
    "stock snapshots. Omit --since to compare all records"
)
INCOMPLETE = (
    "the statement is incomplete, because each of its pages has a `next` cursor; save all pages up to the one whose "
    "`next` is null"
)
MAYBE_INCOMPLETE = "`unknown there` can also mean that the statement lacks a page or covers too short a period"
EARLIEST_START = datetime(1970, 1, 1, tzinfo=UTC)


@command(app, "reconcile", data=True, settings=GATEWAY_OPTIONS)
def reconcile(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    statement: Annotated[
        Path | None,
        typer.Option(
            help="read the payment gateway's transactions from a file (JSON or Stripe payments CSV)", exists=True
        ),
    ] = None,
    count: Annotated[
        Path | None,
        typer.Option(
            help="CSV or XLSX file of a stock count to compare with the recorded stock; columns: warehouse, sku, "
            "on_hand",
            exists=True,
        ),
    ] = None,
    encoding: Encoding = None,
    sku_column: SkuColumn = "",
    quantity_column: QuantityColumn = "",
    timeout: Annotated[
        float,
        typer.Option(
            help="report a payment request as a mismatch if it has been pending for more than this many seconds", min=0
        ),
    ] = 300,
    limit: Annotated[int, typer.Option(help="maximum number of differences to list", min=1)] = 1000,
    days: Annotated[
        int | None,
        typer.Option(
            help="number of past days whose payments are compared; valid only when payments are read from the provider's API",
            min=1,
            max=36_500,
        ),
    ] = None,
    since: Annotated[
        str | None,
        typer.Option(help="check only what changed since this date or time; 3d means three days ago"),
    ] = None,
) -> int:
    """Reconcile payments with the gateway, and stock allocations with orders. Exits with code 1 on any difference.

    With --since, the command checks the payments, orders, stock and returns that changed on either side in the period,
    and all entries of a --statement or --count file. It does not find or repeat older differences, and it trusts the
    stock snapshots. With Stripe's API, the period can be at most 30 days.

    With Stripe or a custom provider's `listing`, and no --statement, the command reads every payment, and skips other
    installations' payments. Captures and refunds made in the Stripe Dashboard match once a worker has recorded them.

    A Stripe payments export needs the columns `id`, `Created (UTC)`, `Amount`, `Amount Refunded`, `Currency`, `Status`,
    `Captured` and `PaymentIntent ID`. Payments are matched by gateway reference, within the export's date range. An
    export cannot verify refunds or the amount of a partial capture. In a stock count, rows for the same warehouse and
    SKU are summed. --encoding applies to both files.

    A JSON statement holds ledger entries, as JSON Lines or an array, or the saved responses of
    `GET /payments/movements/start` and of every `next` cursor after it. `operation` is authorize, capture, void or
    refund, and `amount` is in minor units:

    `{"key": "A-1:auth:1", "operation": "authorize", "reference": "auth_1", "amount": 1999, "currency": "EUR",
    "at": "2026-11-23T10:00:00Z"}`

    The column `recorded` shows Orderwright's value, and `compared with` the provider's. In JSON keys and in the names
    of the following differences, `here` means Orderwright and `there` means the provider.

    `another amount`: The captured or refunded totals differ.

    `another amount or reference`, `another operation`: A ledger entry differs from the operation with its key.

    `unknown here`: The provider has money that no order records. This includes other applications' payments.

    `unknown there`: The provider has no such payment for this installation. Check that the statement is complete, or
    that Stripe's API key belongs to the right account and mode (test or live).

    `refused here`, `concluded here as not done`: The provider executed an operation that is recorded as not done.

    `done twice`: The provider executed one request twice.

    `unanswered here`: The records differ, and a payment request has had no response for longer than --timeout.

    `disputed there`, `released there`: Orderwright has not recorded a dispute, or the release of an authorization.

    `still authorized there`: Stripe holds money that the order no longer needs.

    `payment of another order`: Two orders have recorded the same payment.

    `count`: The --count file differs from the recorded stock. `more promised than there is`: Orders hold more units
    than are on hand.

    For returns, the command checks that every restocked unit is in the stock ledger (`restock`), every replacement
    order exists (`replacement`), and every refund is on the order that the customer paid for (`return refund`).

    `charged but in no parcel`: A closed order was charged for physical goods that no warehouse sent. Refund them, or
    follow the order's needs-attention item.

    `shipped twice`, `charged twice`: More units were shipped or charged than were ordered. Take them back with a
    return, refund them, or dismiss the needs-attention item.

    `received but in transit`: Units were received under a transfer's ID, but the transfer still expects them. Cancel
    it with `--lost`.

    `transfer surplus`: More units were booked under a transfer's ID than it sent. Count the SKU where it was sent from.

    `transfer total`: The units sent differ from those that were received or are in transit. Receive or cancel the
    rest of the transfer, then count the SKU where it was sent from.
    """
    from orderwright.application.back_office.stock.stock_csv import ColumnNames

    check_column_options(count, sku_column, quantity_column, option="--count")
    cli.use_dev_simulator()
    with cli.runtime() as runtime:
        start = None if since is None else _period_start(cli, runtime, since, days)
        counted = (
            _read_stock_count(cli, runtime, count, ColumnNames(sku_column, quantity_column), encoding)
            if count
            else None
        )
        summary_lines: list[str] = []
        scope = _Scope(statement, count, encoding, days, start, timedelta(seconds=timeout))
        money = _compare_payments(cli, runtime, scope, summary_lines)
        found = chain(money, _compare_stock(runtime, counted, start))
        # The records of a damaged order were not read completely, so its differences mean nothing.
        differences = DifferenceCounter(item for item in found if encode_id(item.order_id) not in omitted_orders())
        cli.rows((asdict(difference) for difference in differences.first(limit)), COLUMNS, empty="no differences")
        if start:
            summary_lines.append(NOT_CHECKED.format(format_time(start)))
        cli.echo(*summary_lines)
    if differences.number > limit:
        cli.echo(f"{limit} of {differences.number} differences shown; --limit shows more")
    return FAILED if differences.number else 0


class _Scope(NamedTuple):
    """The options that decide which payments are compared, and from which source."""

    statement: Path | None
    count_file: Path | None
    encoding: str | None
    days: int | None
    since: datetime | None
    timeout: timedelta


class DifferenceCounter:
    """Counts all differences while yielding only the first ones."""

    def __init__(self, differences: Iterator["Difference"]) -> None:
        self._differences = differences
        self.number = 0

    def first(self, limit: int) -> Iterator["Difference"]:
        for difference in self._differences:
            self.number += 1
            if self.number <= limit:
                yield difference


def _period_start(cli: Cli, runtime: "Runtime", since: str, days: int | None) -> datetime:
    if days:
        raise Usage("--since and --days cannot be combined; --since also finds the changes to older payments")
    requested = parse_time_option(cli, since, "--since")
    if not EARLIEST_START <= requested <= datetime.now(UTC):
        raise Usage(f"--since {since} must be in the past, and not before {EARLIEST_START.year}")
    start = runtime.queries.reconciliation.period_start(requested)
    if start < requested:
        cli.echo(
            f"the period starts earlier, at {format_time(start)}, because the database was restored or failed over"
        )
    return start


def _compare_payments(cli: Cli, runtime: "Runtime", scope: _Scope, summary_lines: list[str]) -> Iterator["Difference"]:
    """Choose the provider's API, its export or a ledger. A stock count needs none of them."""
    from orderwright.entrypoints.bootstrap import copies

    features = runtime.gateway.payment_features
    if features.has_gateway and not scope.statement:
        copies.refuse_live_settings(runtime)
    provider = None if scope.statement else runtime.gateway.payment_provider()
    can_list = provider and provider.listing
    if can_list and (features.has_credentials(runtime.settings) or not scope.count_file):
        return _compare_provider(runtime, scope, summary_lines)
    if scope.days:
        raise typer.BadParameter(
            "this option applies only when payments are read from the provider's API, not from a --statement file",
            param_hint="--days",
        )
    if not features.has_gateway and not scope.statement:
        summary_lines.append("no payments were compared, because `payment_service` is `none`")
        return iter(())
    if scope.count_file and not scope.statement and not runtime.gateway.statement_url:
        cli.echo(
            "the payment gateway's transactions are not available: comparing stock only; pass --statement "
            "to compare payments"
        )
        return iter(())
    export = runtime.gateway.export(scope.statement, encoding=scope.encoding) if scope.statement else None
    if export:
        return _compare_export(runtime, export, scope.since, summary_lines)
    return _compare_ledger(runtime, scope, summary_lines)


def _compare_ledger(runtime: "Runtime", scope: _Scope, summary_lines: list[str]) -> Iterator["Difference"]:
    """Yield payment differences, then append the totals to `summary_lines`."""
    query = runtime.queries.reconciliation
    hints = set[str]()  # a period reads the file more than once
    read_ledger = partial(
        runtime.gateway.statement,
        scope.statement,
        encoding=scope.encoding,
        on_incomplete=partial(hints.add, INCOMPLETE),
    )
    recent = query.operations(read_ledger, scope.since, is_file=scope.statement is not None) if scope.since else None
    with progress("reading payments") as show:
        money = query.statement(recent or read_ledger(), scope.timeout, show)
        for difference in money.compare():
            if scope.statement and difference.kind == "unknown there":
                hints.add(MAYBE_INCOMPLETE)
            yield difference
    summary_lines += [INCOMPLETE] if INCOMPLETE in hints else hints
    if recent and recent.not_covered:
        summary_lines.append(
            f"{len(recent.not_covered)} payment operation(s) not checked, because they may be older than the "
            f"statement; pass a statement that starts a day before {format_time(min(recent.not_covered))}"
        )
    for operation, currency in sorted({*money.recorded_totals, *money.gateway_totals}):
        recorded = money.recorded_totals[operation, currency]
        external = money.gateway_totals[operation, currency]
        line = f"{operation}: recorded {format_money(recorded, currency)}, at the gateway {format_money(external, currency)}"
        if recorded != external:
            line += f", difference {format_money(external - recorded, currency)}"
        summary_lines.append(line)


def _compare_provider(runtime: "Runtime", scope: _Scope, summary_lines: list[str]) -> Iterator["Difference"]:
    query = runtime.queries.reconciliation
    created = datetime.now(UTC) - timedelta(days=scope.days) if scope.days else None
    with progress("reading payments") as show:
        comparison = query.provider(runtime.gateway.payment_listing(query.bindings), created, scope.timeout, show)
        differences = comparison.compare_changes(scope.since) if scope.since else comparison.compare()
        yield from _suggest_sync(differences, summary_lines)
    summary_lines.append(f"{comparison.compared} payments at the provider compared")


def _compare_export(
    runtime: "Runtime", export: Iterator["ExportedPayment"], since: datetime | None, summary_lines: list[str]
) -> Iterator["Difference"]:

    with progress("reading payments") as show:
        comparison = runtime.queries.reconciliation.export(export, show, skip_older_events=since is not None)
        yield from _suggest_sync(comparison.compare(), summary_lines)
    summary_lines.append(f"{comparison.compared} payments of the export compared")


def _suggest_sync(differences: Iterator["Difference"], summary_lines: list[str]) -> Iterator["Difference"]:
    """Yield the differences with Stripe, then add the next step to `summary_lines` if any concerns an order."""
    found = False
    for difference in differences:
        found |= bool(difference.order_id)
        yield difference
    if found:
        summary_lines.append("to record changes made at the provider, run: orderwright payments sync ORDER")


def _read_stock_count(
    cli: Cli, runtime: "Runtime", path: Path, names: "ColumnNames", encoding: str | None
) -> Mapping[str, int]:
    from orderwright.application.back_office.reconcile.stock import read_count

    count = read_count(path, names, encoding=encoding, known=runtime.queries.products.existing)
    cli.echo(*count.warnings)
    return count.units


def _compare_stock(
    runtime: "Runtime", counted: Mapping[str, int] | None, since: datetime | None
) -> Iterator["Difference"]:
    with progress("reading events") as show:
        yield from runtime.queries.reconciliation.stock(counted, since, show)
