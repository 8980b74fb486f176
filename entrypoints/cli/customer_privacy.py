"""`orderwright customers`: export, erase and encrypt personal data."""

import sys
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.dlq_bulk import current_operator
from orderwright.entrypoints.cli.exit_codes import INTERRUPTED, PARTIAL, Usage
from orderwright.entrypoints.cli.id_arguments import parse_id
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from orderwright.application.privacy.encryption_key_lookup import CustomerMatch
    from orderwright.application.privacy.erasure import Eraser
    from orderwright.entrypoints.bootstrap import Runtime

app = group("customers", "Export or erase personal data (GDPR), and manage its encryption.")

CustomerId = Annotated[str | None, typer.Argument(metavar="ID", help="the shop's customer ID")]
Email = Annotated[str | None, typer.Option(help="select the customer by email address", show_default=False)]
Guest = Annotated[
    str | None,
    typer.Option("--order", help="select a customer who has no account by the ID of their order", show_default=False),
]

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
    yes: Annotated[bool, typer.Option("--yes", help="skip the confirmation prompt")] = False,
) -> int:
    """Permanently erase a customer's names, addresses, notes and messages. This cannot be undone.

    The command is rejected while the customer has an open order or is owed money.
    """
    operator = current_operator("forgotten before" if again and not reason else reason)
    with cli.runtime() as runtime:
        eraser = runtime.customers.eraser(runtime.dead_letter_manager(), operator)
        if again:
            return _erase_again(cli, runtime, eraser, yes=yes)
        customer = _find_customer(runtime, customer_id, email, order)
        orders = eraser.check(customer.owners) if customer.owners else 0
        _confirm(f"this customer's personal data in {orders} orders", customer.identifiers[0], yes=yes)
        result = eraser(customer)
    if not (result.keys or result.letters):
        cli.echo("no personal data found for this customer; it may already be erased")
        return 0
    cli.echo(f"erased the personal data in {orders} orders and {result.letters} dead letters")
    if result.open_letters:
        cli.echo(f"{result.open_letters} of these dead letters were still unresolved, so they were also discarded")
    cli.echo(RETENTION_NOTICE)
    return 0


def _erase_again(cli: Cli, runtime: "Runtime", eraser: "Eraser", *, yes: bool) -> int:
    from orderwright.domain.errors import CommandRefused

    customers = list(runtime.customers.restored_after_erasure())
    if not customers:
        cli.echo("nothing was erased: no previously erased personal data has reappeared in this database")
        return 0
    _confirm(f"the personal data of {len(customers)} previously erased customers", str(len(customers)), yes=yes)
    rejected = 0
    for customer in customers:
        try:
            eraser(customer)
        except CommandRefused as error:
            rejected += 1
            cli.echo(str(error))
    cli.echo(f"{len(customers) - rejected} customers erased again" + (f", {rejected} rejected" if rejected else ""))
    return PARTIAL if rejected else 0


@command(app, "export")
def export(cli: Cli, *, customer_id: CustomerId = None, email: Email = None, order: Guest = None) -> None:
    """Export a customer's orders, notes and messages as JSON, for a data subject access request."""
    from orderwright.entrypoints.cli.output import to_json

    with cli.runtime() as runtime:
        customer = _find_customer(runtime, customer_id, email, order)
        document = runtime.customers.export().document(customer)
    print(to_json(document))


@command(app, "master-key")
def master_key(_cli: Cli) -> None:
    """Generate and print a master encryption key for personal data. Store it separately from database backups."""
    import secrets

    print(secrets.token_urlsafe(32))


@command(app, "rewrap")
def rewrap(cli: Cli) -> int:
    """Re-encrypt each customer's encryption key with the current master key, so that you can retire the old one.

    No downtime is needed. Rerun the command if it is interrupted.
    """
    with cli.runtime() as runtime, stopping() as stopper, progress("keys") as show:
        count = runtime.customers.rewrap(on_progress=show, stopping=stopper.is_set)
    cli.echo(f"{count} customer encryption keys re-encrypted")
    if stopper.is_set():
        cli.echo("interrupted; rerun the command to continue")
        return INTERRUPTED
    cli.echo("the previous master key is now needed only to restore older backups")
    return 0


@command(app, "encrypt")
def encrypt(cli: Cli) -> int:
    """Encrypt the orders, notes and dead letters that earlier releases stored in plain text.

    Run this as the database owner. No downtime is needed.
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


def _confirm(description: str, confirmation: str, *, yes: bool) -> None:
    if yes:
        return
    if not sys.stdin.isatty():
        raise Usage(f"this would erase {description}; pass --yes to confirm")
    prompt = f"this will permanently erase {description}; type {confirmation} to continue"
    if typer.prompt(prompt, err=True) != confirmation:
        raise Usage("the confirmation did not match; nothing was changed")
