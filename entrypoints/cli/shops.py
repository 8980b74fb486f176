"""`orderwright shops` and `orderwright shop-sync`: check and synchronize connected shops."""

import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, NamedTuple

import typer

from orderwright.domain.errors import BreakerOpen
from orderwright.entrypoints.cli.app import app as root
from orderwright.entrypoints.cli.arguments import OrderId, checked_id, parse_time_option
from orderwright.entrypoints.cli.background_processes import PROCESS_OPTIONS, serve
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import FAILED, Usage
from orderwright.entrypoints.cli.needs_attention import ItemKey
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, DryRun, Yes, apply, confirm, execute, execute_rows

if TYPE_CHECKING:
    from orderwright.application.connectors.shops.pass_report import Entry

app = group("shops", "Connect a WooCommerce or Shopify shop: read its orders, and report parcels and stock to it.")

Shop = Annotated[str, typer.Argument(help="name of the shop in the `shops` setting")]
OlderOrders = Annotated[
    list[str] | None, typer.Argument(metavar="ID...", help="the shop's own IDs, as `attention list` shows them")
]
AllOlderOrders = Annotated[bool, typer.Option("--all", help="all older orders that `attention list` shows")]
AskedOrders = Annotated[list[str] | None, typer.Argument(metavar="[ORDER]...", help="order IDs")]
AllAskedOrders = Annotated[
    bool,
    typer.Option("--all", help="all orders with this question, unless their items or their location are in doubt"),
]
LEASE_WAIT_S = 90.0
_TOTALS = {
    "import": "order(s) imported",
    "update": "order(s) updated",
    "report": "parcel(s) reported",
    "refund": "refund(s) paid",
    "first stock": "product(s) taken from the shop",
    "stock": "stock figure(s) changed",
    "skip": "order(s) skipped",
    "older": "older order(s) to import or ignore",
    "problem": "problem(s)",
}


@command(root, "shop-sync", options=PROCESS_OPTIONS, waits_for_resume=True)
def shop_sync(cli: Cli) -> int:
    """Synchronize all connected shops continuously.

    To synchronize one shop once, use `shops sync`.
    """
    from orderwright.entrypoints.bootstrap import shops

    return serve(cli, "shop-sync", shops.process)


@command(app, "check", data=True)
def check(cli: Cli, shop: Shop) -> int:
    """Verify a shop's credentials, permissions and SKUs, and say what to fix. Exits with 1 if a check fails."""
    from orderwright.entrypoints.bootstrap import shops

    with cli.runtime() as runtime:
        findings = list(shops.check(runtime, shop))
    cli.rows([asdict(finding) for finding in findings], ["state", "check", "why", "fix"])
    return FAILED if any(finding.state == "fail" for finding in findings) else 0


@command(app, "sync", data=True)
def sync(
    cli: Cli,
    shop: Shop,
    since: Annotated[
        str | None,
        typer.Option(
            metavar="DATE",
            help="import the open orders placed since this date or time; required for the first connection. Later, "
            "it reads all changes since then again, and an earlier date replaces the start date",
        ),
    ] = None,
    *,
    dry_run: DryRun = False,
    yes: Annotated[bool, typer.Option("--yes", help="on a terminal, do not ask before using a new start date")] = False,
) -> int:
    """Make one pass: read the shop's changes, report parcels, and follow and publish stock if that is on.

    With the setting follow_stock, the first pass takes the opening stock from the shop.

    Exits with 1 if an order or the stock has a problem.

    To synchronize all shops continuously, run `shop-sync`.
    """
    from orderwright.application.connectors.shops.connector import subscription_name
    from orderwright.application.pipeline.feed.subscriptions import lease_name
    from orderwright.entrypoints.bootstrap import shops

    start = parse_time_option(cli, since, "--since") if since else None
    with cli.runtime() as runtime:
        runtime.gateway.refuse_harmful_simulation()
        store = runtime.shop_store()
        is_new_start = start is not None and not ((cursor := store.cursor(shop)) and cursor.start <= start)
        if dry_run or (is_new_start and not yes and sys.stdin.isatty()):
            code = _show(cli, shops.connector(runtime, shop, dry_run=True).preview(start), "dry run: ")
            if dry_run:
                return code
            typer.confirm("The imported orders will ship. Continue?", abort=True, err=True)
        shops.require_recovered(runtime)
        connector, leases = shops.connector(runtime, shop), shops.leases(runtime)
        with leases.hold(lease_name(subscription_name(shop)), wait_s=LEASE_WAIT_S, outside=True) as lease:
            store.wake_problems(shop)
            try:
                return _show(cli, connector.sync(lease, since=start), "")
            except BreakerOpen:
                cli.echo(f"see `orderwright breakers list` and `orderwright shops check {shop}`")
                raise


@command(app, "accept", options=WRITE_OPTIONS)
def accept(
    cli: Cli,
    *,
    order_id: OrderId,
    item: ItemKey,
    difference: Annotated[
        str, typer.Option(metavar="paid|waived", help="whether the customer has paid the higher price, or you waive it")
    ],
) -> int:
    """Give an order the lines that it has in the shop, and end their conflict. This command moves no money."""
    from orderwright.application.connectors.shops.accept_lines import AcceptShopLines

    return execute(cli, AcceptShopLines(checked_id(order_id), item=item, difference=difference))  # type: ignore[arg-type]


@command(app, "shipped", options=WRITE_OPTIONS)
def shipped(cli: Cli, *, order_id: AskedOrders = None, every: AllAskedOrders = False, yes: Yes = False) -> int:
    """Confirm that the goods have left which the shop shows as completed or shipped. This command buys no label.

    To report a shipment that the shop does not show yet, use `parcels shipped`.
    """
    return _answer(cli, order_id or [], have_left=True, every=every, yes=yes)


@command(app, "not-shipped", options=WRITE_OPTIONS)
def not_shipped(cli: Cli, *, order_id: AskedOrders = None, every: AllAskedOrders = False, yes: Yes = False) -> int:
    """Answer that the goods have not left, although the shop shows them as shipped. They then ship from here."""
    return _answer(cli, order_id or [], have_left=False, every=every, yes=yes)


@command(app, "import")
def import_older(cli: Cli, shop: Shop, ids: OlderOrders = None, *, every: AllOlderOrders = False) -> None:
    """Import open orders from before the start date, at the connector's next pass. They then ship."""
    cli.echo(f"the next pass imports {_decide(cli, shop, ids, 'import', every=every)} order(s)")


@command(app, "ignore")
def ignore_older(cli: Cli, shop: Shop, ids: OlderOrders = None, *, every: AllOlderOrders = False) -> None:
    """Stop listing open orders from before the start date. Orderwright does not ship them."""
    cli.echo(f"ignored {_decide(cli, shop, ids, 'ignore', every=every)} order(s)")


@command(app, "disconnect")
def disconnect(cli: Cli, shop: Shop) -> None:
    """Forget the start date and progress of a shop that is no longer in the settings.

    Its imported orders stay. Those with unshipped goods get the hold `disconnected-shop`.
    """
    from orderwright.application.connectors.shops.connector import subscription_name
    from orderwright.application.connectors.shops.orders import hold_unshipped_orders
    from orderwright.application.pipeline.breakers.model import State
    from orderwright.application.pipeline.feed.subscriptions import lease_name
    from orderwright.entrypoints.bootstrap import shops

    if shop in cli.settings.shops:
        raise Usage(f"remove {shop} from the `shops` setting and restart `orderwright shop-sync` first")
    with cli.runtime() as runtime:
        name = subscription_name(shop)
        with shops.leases(runtime).hold(lease_name(name), wait_s=LEASE_WAIT_S) as lease:
            store = runtime.shop_store()
            if store.cursor(shop):  # before `forget`, so that an interrupted command can be repeated
                for line in hold_unshipped_orders(shop, store, runtime.handler(), actor=cli.actor):
                    cli.echo(line)
            is_connected = store.forget(shop)
            runtime.open_feed().delete_subscription(name, lease.guard)  # an interrupted command may have left it
            if not is_connected:
                raise Usage(f"no shop named {shop} is connected")
        breakers = runtime.breakers.control()
        if any(breaker.dependency == name for breaker in breakers.view()):  # no call would ever close it
            for state in (State.CLOSED, None):
                breakers.force(name, state, duration=None, who=cli.actor, why="the shop was disconnected")
    cli.echo(f"disconnected the shop {shop}")


@command(app, "restock")
def restock_older(
    cli: Cli, shop: Shop, shop_order_id: Annotated[str, typer.Argument(metavar="ID", help="the shop's own ID")]
) -> None:
    """Restock the listed return of an order that was never imported, at the connector's next pass."""
    from orderwright.application.connectors.shops import older_orders

    with cli.runtime() as runtime:
        older_orders.confirm_restock(runtime.shop_store(), shop, shop_order_id, actor=cli.actor)
    cli.echo("the next pass restocks the return")


def _answer(cli: Cli, ids: list[str], *, have_left: bool, every: bool, yes: bool) -> int:
    from orderwright.application.connectors.shops.departure_answers import answer
    from orderwright.domain.event_summary_formatting import format_count
    from orderwright.domain.id_encoding import decode_id

    if bool(ids) == every:
        raise Usage("pass either order IDs or --all")
    ids = [checked_id(text) for text in ids]
    if len(ids) == 1:
        return execute(cli, answer(ids[0], have_left=have_left))
    with cli.runtime() as runtime:
        if every:
            ids = [decode_id(view.order_id) for view in runtime.queries.asked_orders()]
        if every and ids and not (yes or cli.dry_run):
            effect = (
                f"record that the goods of {format_count(len(ids), 'order')} have {'left' if have_left else 'not left'}"
            )
            confirm(effect, answer=str(len(ids)), prompt="the number of orders")
        return execute_rows(
            cli,
            [_OrderRow(order_id) for order_id in ids],
            lambda row: apply(cli, runtime, answer(row.location, have_left=have_left)),
            operation="goods-left" if have_left else "release",
            summary="answers recorded",
            rejected="skipped",
        )


class _OrderRow(NamedTuple):
    location: str  # the order's ID


def _decide(cli: Cli, shop: str, ids: list[str] | None, decision: str, *, every: bool) -> int:
    from orderwright.application.connectors.shops import older_orders

    if bool(ids) == every:
        raise Usage("give either the IDs of the orders or --all")
    with cli.runtime() as runtime:
        store = runtime.shop_store()
        if store.cursor(shop) is None:
            raise Usage(f"no shop named {shop} is connected")
        return len(older_orders.decide(store, shop, ids or None, decision, actor=cli.actor))


def _show(cli: Cli, entries: Iterable["Entry"], prefix: str) -> int:
    counts = Counter[str]()

    def count(entry: "Entry") -> dict[str, object]:
        counts[entry.action] += 1
        return entry._asdict()

    cli.rows(map(count, _without_repetitions(entries)), ["action", "subject", "detail"], empty="nothing has changed")
    if counts:
        cli.echo(prefix + ", ".join(f"{counts[action]} {text}" for action, text in _TOTALS.items() if counts[action]))
    return FAILED if counts["problem"] else 0


def _without_repetitions(entries: Iterable["Entry"]) -> Iterator["Entry"]:
    """Yield each state of an order once, although a pass can read the order again. Keep every entry about a change."""
    seen = set["Entry"]()
    for entry in entries:
        if entry not in seen:
            yield entry
        if entry.action in {"older", "skip", "problem"}:
            seen.add(entry)
