"""`orderwright reconcile`: check Orderwright's payment and stock records.

Payments are compared with the payment gateway's ledger. Stock is compared with the orders and, optionally, with a
physical stock count.
"""

from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.queries.display_formatting import format_money
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import GATEWAY_OPTIONS, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.progress import progress

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from orderwright.domain.reconciliation.exported_payments import ExportedPayment
    from orderwright.domain.reconciliation.ledgers import Difference
    from orderwright.entrypoints.bootstrap import Runtime

COLUMNS = ["kind", "order_id", "subject", "here", "there"]


@command(app, "reconcile", data=True, settings=GATEWAY_OPTIONS)
def reconcile(
    cli: Cli,
    statement: Annotated[
        Path | None,
        typer.Option(
            help="read the payment gateway's transactions from a file (JSON or Stripe payments CSV)", exists=True
        ),
    ] = None,
    count: Annotated[
        Path | None,
        typer.Option(
            help="CSV file of a physical stock count to compare with the recorded stock; columns: warehouse, sku, "
            "on_hand",
            exists=True,
        ),
    ] = None,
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
            help="number of past days whose payments are compared; valid only when payments are read from Stripe's API",
            min=1,
            max=36_500,
        ),
    ] = None,
) -> int:
    """Reconcile payments with the gateway, and stock allocations with orders. Exits with code 1 on any difference.

    With Stripe and no --statement, the command reads every payment through the API, 100 per request, and skips other
    installations' payments. Captures and refunds made in the Stripe Dashboard match once a worker has recorded them.

    A Stripe payments export needs the columns `id`, `Created (UTC)`, `Amount`, `Amount Refunded`, `Currency`, `Status`,
    `Captured` and `PaymentIntent ID`. Payments are matched by gateway reference, within the export's date range. An
    export cannot verify refunds or the amount of a partial capture. In a stock count, rows for the same warehouse and
    SKU are summed. Files can have any Unicode encoding.

    A JSON statement holds ledger entries, as JSON Lines or an array, or saved responses of
    `GET /payments/movements/start`. `operation` is authorize, capture, void or refund, and `amount` is in minor units:

    `{"key": "A-1:auth:1", "operation": "authorize", "reference": "auth_1", "amount": 1999, "currency": "EUR",
    "at": "2026-11-23T10:00:00Z"}`

    The column `recorded` shows Orderwright's value, and `compared with` the provider's. In JSON keys and in the names
    of the following differences, `here` means Orderwright and `there` means the provider.

    `another amount`: The captured or refunded totals differ.

    `unknown here`: Stripe has money that no order records. This includes other applications' payments.

    `unknown there`: Stripe has no such payment for this installation. Check that the API key belongs to the right
    account and mode (test or live).

    `unanswered here`: The records differ, and a payment request has had no response for longer than --timeout.

    `disputed there`, `released there`: Orderwright has not recorded a dispute, or the release of an authorization.

    `still authorized there`: Stripe holds money that the order no longer needs.

    `payment of another order`: An earlier release accepted one payment for two orders.

    For returns, the command checks that every restocked unit is in the stock ledger (`restock`), every replacement
    order exists (`replacement`), and every refund is on the order that the customer paid for (`return refund`).
    """
    cli.use_dev_simulator()
    with cli.runtime() as runtime:
        counted = _read_stock_count(cli, count) if count else None
        summary_lines: list[str] = []
        payments = runtime.gateway.payment_features
        use_api = payments.listing and not statement and (payments.has_credentials(runtime.settings) or not count)
        if days and not use_api:
            raise typer.BadParameter(
                "this option applies only when payments are read from Stripe's API, not from a --statement file",
                param_hint="--days",
            )
        if use_api:
            money = _compare_provider(runtime, days, timedelta(seconds=timeout), summary_lines)
        elif count and not statement and not runtime.gateway.statement_url:
            cli.echo(
                "the payment gateway's transactions are not available: comparing stock only; pass --statement "
                "to compare payments"
            )
            money = iter(())
        elif statement and (export := runtime.gateway.export(statement)):
            money = _compare_export(runtime, export, summary_lines)
        else:
            money = _compare_payments(runtime, statement, timedelta(seconds=timeout), summary_lines)
        differences = DifferenceCounter(chain(money, _compare_stock(runtime, counted)))
        cli.rows((asdict(difference) for difference in differences.first(limit)), COLUMNS, empty="no differences")
        for line in summary_lines:
            cli.echo(line)
    if differences.number > limit:
        cli.echo(f"{limit} of {differences.number} differences shown; --limit shows more")
    return FAILED if differences.number else 0


class DifferenceCounter:
    """Counts all differences while yielding only the first ones."""

    def __init__(self, differences: "Iterator[Difference]") -> None:
        self._differences = differences
        self.number = 0

    def first(self, limit: int) -> "Iterator[Difference]":
        for difference in self._differences:
            self.number += 1
            if self.number <= limit:
                yield difference


def _compare_payments(
    runtime: "Runtime", statement: Path | None, timeout: timedelta, summary_lines: list[str]
) -> "Iterator[Difference]":
    """Yield payment differences, then append the totals to `summary_lines`."""
    with progress("reading payments") as show:
        money = runtime.queries.reconciliation.statement(runtime.gateway.statement(statement), timeout, show)
        yield from money.compare()
    for operation, currency in sorted({*money.recorded_totals, *money.gateway_totals}):
        recorded, external = money.recorded_totals[operation, currency], money.gateway_totals[operation, currency]
        summary_lines.append(
            f"{operation}: recorded {format_money(recorded, currency)}, "
            f"at the gateway {format_money(external, currency)}"
            + ("" if recorded == external else f", difference {format_money(external - recorded, currency)}")
        )


def _compare_provider(
    runtime: "Runtime", days: int | None, timeout: timedelta, summary_lines: list[str]
) -> "Iterator[Difference]":
    query, since = runtime.queries.reconciliation, datetime.now(UTC) - timedelta(days=days) if days else None
    with progress("reading payments") as show:
        comparison = query.provider(runtime.gateway.payment_listing(query.bindings), since, timeout, show)
        yield from _suggest_sync(comparison.compare(), summary_lines)
    summary_lines.append(f"{comparison.compared} payments at Stripe compared")


def _compare_export(
    runtime: "Runtime", export: "Iterator[ExportedPayment]", summary_lines: list[str]
) -> "Iterator[Difference]":

    with progress("reading payments") as show:
        comparison = runtime.queries.reconciliation.export(export, show)
        yield from _suggest_sync(comparison.compare(), summary_lines)
    summary_lines.append(f"{comparison.compared} payments of the export compared")


def _suggest_sync(differences: "Iterator[Difference]", summary_lines: list[str]) -> "Iterator[Difference]":
    """Yield the differences with Stripe, then add the next step to `summary_lines` if any concerns an order."""
    found = False
    for difference in differences:
        found |= bool(difference.order_id)
        yield difference
    if found:
        summary_lines.append("to record changes made at Stripe, run: orderwright payments sync ORDER")


def _read_stock_count(cli: Cli, path: Path) -> "Mapping[str, int]":
    from orderwright.application.reconcile.stock import read_count

    count = read_count(path)
    for remark in count.warnings:
        cli.echo(remark)
    return count.units


def _compare_stock(runtime: "Runtime", counted: "Mapping[str, int] | None") -> "Iterator[Difference]":

    with progress("reading events") as show:
        yield from runtime.queries.reconciliation.stock(counted, show)
