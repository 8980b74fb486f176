"""`orderwright customers`: export, erase and encrypt personal data."""

import secrets
import sys
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.arguments import current_operator, parse_id
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import INTERRUPTED, PARTIAL, Usage
from orderwright.entrypoints.cli.output import progress, to_json
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.cli.write_commands import Yes

if TYPE_CHECKING:
    from orderwright.application.back_office.privacy.customer_keys import CustomerMatch
    from orderwright.application.back_office.privacy.erasure import Eraser
    from orderwright.application.pipeline.dead_letters.decisions import Operator
    from orderwright.entrypoints.bootstrap import Runtime

app = group(
    "customers",
    """Export or erase personal data (GDPR), and manage its encryption.

    A customer ID is case-sensitive. It selects all orders, and rejected orders in dead letters, with that ID. --email
    selects every customer and guest who ordered with the address or has it as their customer ID, and the rejected
    orders with that address or such a customer's ID. This search reads every customer key. --order selects a guest's
    order and its replacements.

    A rejected order without a customer ID also matches if it has the ID of a selected order and the same email address.
    If it has no email address, it must not name another recipient.

    Other dead letters are only listed as possible matches: a message that cannot be parsed but contains an identifier,
    or another order with the same order ID or email address.
    """,
)

CustomerId = Annotated[str | None, typer.Argument(metavar="ID", help="the shop's customer ID")]
Email = Annotated[str | None, typer.Option(help="select the customer by email address")]
Guest = Annotated[
    str | None,
    typer.Option("--order", help="select a customer who has no account by the ID of their order"),
]
Confirmed = Annotated[
    list[int] | None,
    typer.Option(
        "--dead-letter",
        metavar="ID",
        help="include this dead letter, which the command listed as a possible match; can be repeated",
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="show what would change, without changing anything")]

RETENTION_NOTICE = (
    "Order amounts, SKUs and countries are retained, so that payments and stock still reconcile.\n"
    "Invoices and other legally required records in your accounting system are not affected.\n"
    "Backups contain the personal data until they expire (docs/operations/personal-data.md)."
)


@command(app, "erase")
def erase(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    customer_id: CustomerId = None,
    email: Email = None,
    order: Guest = None,
    dead_letter: Confirmed = None,
    older_than: Annotated[
        int | None,
        typer.Option(
            metavar="DAYS",
            min=1,
            max=36_500,
            help="apply a retention period: erase all customers whose orders have had no activity for this many days, "
            "and resolved dead letters of that age",
        ),
    ] = None,
    include_unpaid: Annotated[
        bool,
        typer.Option("--include-unpaid", help="also erase customers who have an unpaid invoice, which stays open"),
    ] = False,
    again: Annotated[
        bool,
        typer.Option(
            "--again",
            help="repeat all earlier GDPR erasures; use this after restoring a backup, which can bring back erased "
            "personal data",
        ),
    ] = False,
    reason: Annotated[
        str,
        typer.Option(
            help="reason for the GDPR erasure (required); the reason is stored permanently, so do not put personal "
            "data in it"
        ),
    ] = "",
    dry_run: DryRun = False,
    yes: Yes = False,
) -> int:
    """Permanently erase a customer's names, addresses, notes and messages. This cannot be undone.

    The command is rejected while the customer has an open order, has an unpaid invoice or is owed money.

    With --older-than, returns, refunds and replacements count as activity. The command waits once for cached keys. It
    lists the customers that it must reject and the old dead letters that are still open, erases the rest, and
    exits with code 4.
    """
    if older_than and (again or dead_letter or (customer_id, email, order) != (None, None, None)):
        raise Usage("--older-than selects the customers itself; omit ID, --email, --order, --dead-letter and --again")
    default_reason = "forgotten before" if again else f"retention period of {older_than} days" if older_than else ""
    operator = current_operator(cli, reason or default_reason or ("(dry run)" if dry_run else ""))
    with cli.runtime() as runtime:
        if not dry_run:
            runtime.customers.require_absolute_erasure_log()
        if again:
            return _erase_again(cli, runtime, operator, dry_run=dry_run, yes=yes)
        eraser = replace(runtime.customers.eraser(operator), include_unpaid=include_unpaid)
        if older_than:
            return _erase_older(cli, runtime, eraser, older_than, dry_run=dry_run, yes=yes)
        customer = _find_customer(runtime, customer_id, email, order)
        _erase_customer(cli, eraser, customer, dead_letter or (), dry_run=dry_run, yes=yes)
    return 0


def _erase_customer(
    cli: Cli, eraser: "Eraser", customer: "CustomerMatch", confirmed: Sequence[int], *, dry_run: bool, yes: bool
) -> None:
    plan = eraser.plan(customer, confirmed)
    if dry_run:
        cli.echo(f"would erase the personal data in {_extent(plan.orders, len(plan.messages))}")
        _show_possible_matches(cli, plan.possible, "erased")
        return
    _confirm(f"this customer's personal data in {counted(plan.orders, 'order')}", customer.identifiers[0], yes=yes)
    plan, result = eraser.execute(plan, lambda _owners: eraser.plan(customer, confirmed))
    if result.keys or plan.messages:
        cli.echo(f"erased the personal data in {_extent(plan.orders, len(plan.messages))}")
        if result.open_letters:
            cli.echo(f"{result.open_letters} of these dead letters were still unresolved, so they were also discarded")
        cli.echo(RETENTION_NOTICE)
    elif plan.mislinked:
        cli.echo("this customer has no orders; the email address was only linked to another customer's order")
    else:
        cli.echo("no personal data found for this customer; it may already be erased")
    if plan.entries:
        _show_erasure_log(cli, eraser)
    for original, remainder in result.remainders.items():
        cli.echo(f"the other orders of dead letter {original} are now in dead letter {remainder}")
    _show_possible_matches(cli, [result.remainders.get(number, number) for number in plan.possible], "erased")


def _show_erasure_log(cli: Cli, eraser: "Eraser") -> None:
    cli.echo(
        f"Save a copy of the erasure log, {eraser.erasure_log.path.absolute()}, outside this machine. "
        "Without it, restoring a backup brings the erased data back."
    )


def _extent(count: int, dead_letters: int, noun: str = "order") -> str:
    return f"{counted(count, noun)} and {counted(dead_letters, 'dead letter')}"


def _erase_again(cli: Cli, runtime: "Runtime", operator: "Operator", *, dry_run: bool, yes: bool) -> int:
    result = runtime.customers.repeat_erasures(operator, dry_run=dry_run or not yes)
    found = result.customers + result.dead_letters + result.links
    if found and not (dry_run or yes):
        description = _extent(result.customers, result.dead_letters, "previously erased customer")
        _confirm(f"the personal data of {description}", str(result.customers), yes=False)
        result = runtime.customers.repeat_erasures(operator)
    warnings = list(result.warnings())
    if found:
        erased = "would be erased again" if dry_run else "erased again"
        cli.echo(f"{counted(result.customers, 'customer')} {erased}, with {counted(result.orders, 'order')}")
        cli.echo(f"{counted(result.dead_letters, 'dead letter')} and {counted(result.links, 'email link')} {erased}")
    elif not warnings:
        cli.echo(
            "nothing was erased: no previously erased personal data has reappeared in this database "
            f"({counted(result.logged, 'erasure')} in {result.log_file})"
        )
    if result.unfinished_orders:
        cli.echo(
            "these orders are unfinished, and cannot ship without their personal data; cancel or settle them: "
            + ", ".join(result.unfinished_orders)
        )
    cli.echo(*warnings)
    return PARTIAL if result.kept_orders or result.has_plain_text else 0


def _erase_older(cli: Cli, runtime: "Runtime", eraser: "Eraser", days: int, *, dry_run: bool, yes: bool) -> int:
    from orderwright.application.back_office.privacy.erasure import plan_retention

    before = runtime.customers.retention_cutoff(days)
    plan = plan_retention(eraser, before)
    if not (dry_run or plan.is_empty()):
        description = f"the personal data of {_extent(plan.customers, len(plan.messages), 'customer')}"
        _confirm(description, str(plan.customers), yes=yes)
        plan, _ = eraser.execute(plan, lambda owners: plan_retention(eraser, before, owners))
    cli.echo(
        f"{'would erase' if dry_run else 'erased'} the personal data of {counted(plan.customers, 'customer')} in "
        f"{counted(plan.orders, 'order')}, and {counted(len(plan.messages), 'dead letter')}"
    )
    if plan.entries and not dry_run:
        _show_erasure_log(cli, eraser)
    for refusal in plan.refusals:
        cli.echo(f"not erased: {refusal}")
    return PARTIAL if plan.refusals else 0


@command(app, "export")
def export(
    cli: Cli, *, customer_id: CustomerId = None, email: Email = None, order: Guest = None, dead_letter: Confirmed = None
) -> None:
    """Export a customer's orders, notes and messages as JSON, for a data subject access request.

    Each order's `label_files` holds its shipping and return labels, with the `content` encoded as Base64. From a
    message with several people's orders, only the customer's are exported.
    """
    with cli.runtime() as runtime:
        customer = _find_customer(runtime, customer_id, email, order)
        document, possible = runtime.customers.export().document(customer, dead_letter or ())
    print(to_json(document))
    _show_possible_matches(cli, possible, "exported")


@command(app, "prune")
def prune(cli: Cli, *, dry_run: DryRun = False) -> None:
    """Remove the email links and customer keys that rejected orders left behind. No order loses data.

    The email link of a rejected order can connect an address to another guest with the same order ID. Export and
    erasure do not follow such a link, but the dashboard's search does.
    `doctor` checks 1,000 keys, or all keys with --verify-all. No downtime is needed.
    """
    with cli.runtime() as runtime:
        links = runtime.customers.email_links(scan_events=True)  # a damaged read model must not cost a customer's key
        if links.has_plain_text():
            raise CommandRefused("some orders are not encrypted yet; run `orderwright customers encrypt` first")
        stale = links.stale()
        if not dry_run:
            stale = links.prune([link.owner for link in stale])
    for link in stale:
        cli.echo(link.describe())
    cli.echo(f"{'would remove' if dry_run else 'removed'} the stale data of {len(stale)} customer keys")


@command(app, "index")
def index(cli: Cli) -> None:
    """Index the customer's name of every stored order, so that the dashboard's search finds it.

    New orders are indexed automatically. No downtime is needed. Rerun the command if it is interrupted.
    """
    with cli.runtime() as runtime, progress("orders") as show:
        count = runtime.customers.index_names(show)
    cli.echo(f"indexed the names of {counted(count, 'order')}")


@command(app, "master-key")
def master_key(_cli: Cli) -> None:
    """Generate and print a master encryption key for personal data. Store it separately from database backups."""
    print(secrets.token_urlsafe(32))


@command(app, "rewrap")
def rewrap(cli: Cli) -> int:
    """Re-encrypt each customer's encryption key with the current master key, so that you can retire the old one.

    No downtime is needed. Rerun the command if it is interrupted.
    """
    with cli.runtime() as runtime, stopping() as stopper, progress("keys") as show:
        count = runtime.customers.rewrap(on_progress=show, stopping=stopper.is_set)
        log_path = runtime.customers.erasure_log().path
    cli.echo(f"{count} customer encryption keys re-encrypted")
    if stopper.is_set():
        cli.echo("interrupted; rerun the command to continue")
        return INTERRUPTED
    if log_path.exists():
        cli.echo(f"the erasure log {log_path} uses the current master key; replace your copies of it")
    else:
        cli.echo(
            f"there is no erasure log at {log_path}; if you keep one elsewhere, put it there and rerun the command"
        )
    cli.echo(
        "keep the previous master key for older backups and older copies of the erasure log, which `recover` reads"
    )
    return 0


@command(app, "encrypt")
def encrypt(cli: Cli) -> int:
    """Encrypt the orders, notes and dead letters that are stored in plain text.

    Run this as the database owner. No downtime is needed. The command rewrites stored events. Database triggers allow
    it to change only personal data fields, and the table `sealings` records who encrypted which events.
    """
    with cli.runtime() as runtime, stopping() as stopper, progress("encrypted") as show:
        count, incomplete = runtime.customers.encrypt_legacy_data(on_progress=show, stopping=stopper.is_set)
    cli.echo(f"{count} events, notes and dead letters encrypted")
    if stopper.is_set():
        cli.echo("interrupted; rerun the command to continue")
        return INTERRUPTED
    if incomplete:
        cli.echo(
            "some orders may still be unencrypted, because they are not in the `order_summary` read model yet; wait "
            "for `orderwright projector` to catch up, then run this command again"
        )
        return PARTIAL
    cli.echo(
        "no personal data is left in plain text. Older backups may still contain plain text; see "
        "docs/operations/personal-data.md"
    )
    return 0


def _find_customer(
    runtime: "Runtime", customer_id: str | None, email: str | None, order: str | None
) -> "CustomerMatch":
    finder = runtime.customers.finder()
    match customer_id, email, order:
        case str(name), None, None:
            return finder.customer(name)
        case None, str(address), None:
            return finder.email(address)
        case None, None, str(key):
            return finder.guest(parse_id(key, "--order"))
        case _:
            raise Usage("specify exactly one of ID, --email or --order")


def _show_possible_matches(cli: Cli, ids: Sequence[int], action: str) -> None:
    if ids:
        cli.echo(
            f"these dead letters may contain this customer's data, and were not {action}: {', '.join(map(str, ids))}\n"
            "Read each with `orderwright dlq show ID`. To include one, run this command again with `--dead-letter ID`."
        )


def _confirm(description: str, confirmation: str, *, yes: bool) -> None:
    if yes:
        return
    if not sys.stdin.isatty():
        raise Usage(f"this would erase {description}; pass --yes to confirm")
    prompt = f"this will permanently erase {description}; type {confirmation} to continue"
    if typer.prompt(prompt, err=True) != confirmation:
        raise Usage("the confirmation did not match; nothing was changed")
