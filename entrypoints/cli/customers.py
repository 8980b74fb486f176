"""`orderwright customers`: what is known of people, and how it is forgotten; the keys that seal it."""

import sys
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.dlq_bulk import person_for
from orderwright.entrypoints.cli.exit_codes import INTERRUPTED, PARTIAL, Usage
from orderwright.entrypoints.cli.ids import parse_id
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from orderwright.application.privacy.erasure import Eraser
    from orderwright.application.privacy.key_lookup import Found
    from orderwright.entrypoints.bootstrap import Runtime

app = group("customers", "What is known of people, and how it is forgotten; the keys that seal it.")

CustomerId = Annotated[str | None, typer.Argument(metavar="ID", help="the shop's own id of the customer")]
Email = Annotated[str | None, typer.Option(help="whoever ordered with this address", show_default=False)]
Guest = Annotated[str | None, typer.Option("--order", help="the guest who placed this order", show_default=False)]

LAW = """Amounts, articles and countries of the orders stay, so that money and stock add up. Invoices and whatever else the law makes a shop keep are in
your accounts, not here: this command does not touch them. Backups hold the person until they expire (docs/operations/personal-data.md)."""


@command(app, "erase")
def forget(  # noqa: PLR0913 - one option each
    cli: Cli,
    *,
    customer_id: CustomerId = None,
    email: Email = None,
    order: Guest = None,
    again: Annotated[
        bool, typer.Option("--again", help="everybody on the list of the forgotten, after a backup was restored")
    ] = False,
    reason: Annotated[str, typer.Option(help="why; it is kept, so without names (required)")] = "",
    yes: Annotated[bool, typer.Option("--yes", help="do not ask")] = False,
) -> int:
    """Make everything that is personal unreadable for ever: names, addresses, notes, messages. Nobody can take that back.

    Refused while an order of the person is open.
    """
    person = person_for("forgotten before" if again and not reason else reason)
    with cli.runtime() as runtime:
        act = runtime.customers.forget(runtime.review(), person)
        if again:
            return _forget_again(cli, runtime, act, yes=yes)
        found = _found(runtime, customer_id, email, order)
        orders = act.check(found.owners) if found.owners else 0
        _confirm(f"everything about this person, with {orders} orders", found.words[0], yes=yes)
        done = act(found)
    if not (done.keys or done.letters):
        cli.say("nothing is known of this person (any more)")
        return 0
    cli.say(f"forgotten: {orders} orders and {done.letters} dead letters are unreadable from now on")
    if done.open_letters:
        cli.say(f"{done.open_letters} of these letters waited for a decision, and are discarded")
    cli.say(LAW)
    return 0


def _forget_again(cli: Cli, runtime: "Runtime", act: "Eraser", *, yes: bool) -> int:
    from orderwright.domain.errors import CommandRefused

    found = list(runtime.customers.returned())
    if not found:
        cli.say("nobody who was forgotten is known here")
        return 0
    _confirm(f"everything about {len(found)} people who were forgotten before", str(len(found)), yes=yes)
    refused = 0
    for one in found:
        try:
            act(one)
        except CommandRefused as error:
            refused += 1
            cli.say(str(error))
    cli.say(f"{len(found) - refused} people are forgotten again" + (f", {refused} are not" if refused else ""))
    return PARTIAL if refused else 0


@command(app, "export")
def export(cli: Cli, *, customer_id: CustomerId = None, email: Email = None, order: Guest = None) -> None:
    """Write everything about a person as one JSON document: orders, notes, messages. For somebody who asks what is known of him."""
    from orderwright.entrypoints.cli.output import to_json

    with cli.runtime() as runtime:
        found = _found(runtime, customer_id, email, order)
        document = runtime.customers.export().document(found)
    print(to_json(document))


@command(app, "master-key")
def master_key(_cli: Cli) -> None:
    """Print a new master key. Keep it where the database's backups are not."""
    import secrets

    print(secrets.token_urlsafe(32))


@command(app, "rewrap")
def rewrap(cli: Cli) -> int:
    """Wrap all keys with the current master key, so that the former one can go. Everything runs on; whoever is stopped says it again."""
    with cli.runtime() as runtime, stopping() as stopper, progress("keys") as show:
        done = runtime.customers.rewrap(on_progress=show, stopping=stopper.is_set)
    cli.say(f"{done} keys were wrapped anew")
    if stopper.is_set():
        cli.say("stopped; the same command goes on")
        return INTERRUPTED
    cli.say("the former master key is needed no more, except for backups that are older")
    return 0


@command(app, "encrypt")
def seal(cli: Cli) -> int:
    """Seal the orders, notes and dead letters that earlier releases stored in plain text. For the owner of the database, while everything runs."""
    with cli.runtime() as runtime, stopping() as stopper, progress("sealed") as show:
        done, is_left = runtime.customers.seal(on_progress=show, stopping=stopper.is_set)
    cli.say(f"{done} events, notes and dead letters were sealed")
    if stopper.is_set():
        cli.say("stopped; the same command goes on")
        return INTERRUPTED
    if is_left:
        cli.say("some are newer than the read model order_summary: say it again once a projector has caught up")
        return PARTIAL
    cli.say("nothing is left in plain text; what older backups hold: docs/operations/personal-data.md")
    return 0


def _found(runtime: "Runtime", customer_id: str | None, email: str | None, order: str | None) -> "Found":
    finder = runtime.customers.finder()
    match customer_id, email, order:
        case str(name), None, None:
            return finder.customer(name)
        case None, str(address), None:
            return finder.email(address)
        case None, None, str(key):
            return finder.guest(parse_id(key, "--order"))
        case _:
            raise Usage("name one person: by ID, --email or --order")


def _confirm(what: str, word: str, *, yes: bool) -> None:
    if yes:
        return
    if not sys.stdin.isatty():
        raise Usage(f"this would erase {what}; say --yes")
    if typer.prompt(f"this will erase {what}, for ever; type {word} to go on", err=True) != word:
        raise Usage("that was not it; nothing was done")
