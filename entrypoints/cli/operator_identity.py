"""Get the operator's username and the `--reason` text, which CLI commands store with each change for auditing."""

import getpass
from typing import Annotated

import typer

from orderwright.entrypoints.cli.exit_codes import Usage

Reason = Annotated[str, typer.Option("--reason", help="why you are making this change; stored for auditing")]


def current_actor() -> str:
    """Return the actor name of the logged-in user."""
    try:
        return f"cli:{getpass.getuser()}"
    except (OSError, KeyError):
        return "cli"


def note(text: str, option: str = "--note") -> str:
    """Validate a note. Raises `Refusal`, naming the option."""
    from orderwright.application.submission import parse_note

    return parse_note(text, option)


def required_reason(reason: str) -> str:
    """Validate `--reason`. Raises `Usage` if it is empty."""
    if not reason.strip():
        raise Usage("--reason is required; explain why you are making this change")
    return note(reason.strip(), "--reason")
