"""`orderwright reconcile`: our events against the gateway's books and the stock."""

from dataclasses import asdict
from datetime import timedelta
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.queries.labels import format_money
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command import GATEWAY, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.progress import progress

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from orderwright.domain.reconciliation.exported_payments import ExportedPayment
    from orderwright.domain.reconciliation.ledgers import Difference
    from orderwright.entrypoints.bootstrap import Runtime

COLUMNS = ["kind", "order_id", "subject", "here", "there"]


@command(app, "reconcile", data=True, settings=GATEWAY)
def reconcile(
    cli: Cli,
    statement: Annotated[
        Path | None,
        typer.Option(
            help="the gateway's books as a file instead of over HTTP: JSON, or Stripe's CSV of payments", exists=True
        ),
    ] = None,
    count: Annotated[
        Path | None, typer.Option(help="counted stock to compare with: CSV of warehouse,sku,on_hand", exists=True)
    ] = None,
    timeout: Annotated[
        float, typer.Option(help="seconds that an operation may be under way before it is a difference", min=0)
    ] = 300,
    limit: Annotated[int, typer.Option(help="list at most so many", min=1)] = 1000,
) -> int:
    """Compare money with the payment gateway and allocations with the orders. Exit code 1 if anything differs."""
    with cli.runtime() as runtime:
        counted = _counted(cli, count) if count else None
        sums: list[str] = []
        if count and not statement and not runtime.gateway.books_url:
            cli.say("the books of payments are not named (--statement): the stock is compared, money is not")
            money: Iterator[Difference] = iter(())
        elif statement and (export := runtime.gateway.export(statement)):
            money = _export(runtime, export, sums)
        else:
            money = _money(runtime, statement, timedelta(seconds=timeout), sums)
        found = Listed(chain(money, _goods(runtime, counted)))
        cli.rows((asdict(one) for one in found.first(limit)), COLUMNS, empty="no differences")
        for line in sums:
            cli.say(line)
    if found.number > limit:
        cli.say(f"{limit} of {found.number}; --limit shows more")
    return FAILED if found.number else 0


class Listed:
    """Hands out the first differences and only counts the others."""

    def __init__(self, differences: "Iterator[Difference]") -> None:
        self._differences = differences
        self.number = 0

    def first(self, limit: int) -> "Iterator[Difference]":
        for difference in self._differences:
            self.number += 1
            if self.number <= limit:
                yield difference


def _money(runtime: "Runtime", statement: Path | None, timeout: timedelta, sums: list[str]) -> "Iterator[Difference]":
    """The differences; then the sums are complete, too."""
    with progress("reading payments") as show:
        money = runtime.queries.reconciliation.statement(runtime.gateway.books(statement), timeout, show)
        yield from money.compare()
    for operation, currency in sorted({*money.here, *money.there}):
        here, there = money.here[operation, currency], money.there[operation, currency]
        sums.append(
            f"{operation}: here {format_money(here, currency)}, at the gateway {format_money(there, currency)}"
            + ("" if here == there else f", difference {format_money(there - here, currency)}")
        )


def _export(runtime: "Runtime", export: "Iterator[ExportedPayment]", sums: list[str]) -> "Iterator[Difference]":

    with progress("reading payments") as show:
        compared = runtime.queries.reconciliation.export(export, show)
        yield from compared.compare()
    sums.append(f"{compared.compared} payments of the export compared")


def _counted(cli: Cli, path: Path) -> "Mapping[str, int]":
    from orderwright.application.reconcile.stock_count import read_count

    count = read_count(path)
    for remark in count.remarks:
        cli.say(remark)
    return count.units


def _goods(runtime: "Runtime", counted: "Mapping[str, int] | None") -> "Iterator[Difference]":

    with progress("reading events") as show:
        yield from runtime.queries.reconciliation.stock(counted, show)
