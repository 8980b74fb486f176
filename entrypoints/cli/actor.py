"""Who is at the keyboard, and what he says beside a decision: events keep both."""

import getpass
from typing import Annotated

import typer

from orderwright.entrypoints.cli.exit_codes import Usage

Reason = Annotated[str, typer.Option("--reason", help="why, for those who come after you; it is recorded")]


def person() -> str:
    """Whoever is logged in."""
    try:
        return f"cli:{getpass.getuser()}"
    except (OSError, KeyError):
        return "cli"


def note(text: str, option: str = "--note") -> str:
    """What was typed, by the rules of an order's note. Raises `Refusal`."""
    from orderwright.application.submission import parse_note

    return parse_note(text, option)


def required_reason(reason: str) -> str:
    """A note that must not be missing. Raises `Usage` if it is."""
    if not reason.strip():
        raise Usage("--reason is missing: say why; it is kept with the decision")
    return note(reason.strip(), "--reason")
