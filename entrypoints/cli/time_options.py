"""Parse command-line options that take a date or time. The default time zone is the shop's time zone."""

from datetime import datetime
from typing import Annotated

import typer

from orderwright.application.time_input import parse_time
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import usage_errors

AsOfOption = Annotated[
    str | None,
    typer.Option(
        "--as-of",
        metavar="TIME|POSITION",
        help="show the data as it was at this time or at this event log position; a date without a time means the "
        "end of that day",
    ),
]


def parse_time_option(cli: Cli, text: str, option: str, *, end_of_day: bool = False) -> datetime:
    """Parse a date, time or age. Raises `Usage`, naming the option."""
    with usage_errors():
        return parse_time(text, cli.settings.zone, end_of_day=end_of_day, field=option)


def parse_as_of_option(cli: Cli, text: str) -> int | datetime:
    """Parse `--as-of` into an event position or a time. Raises `Usage`."""
    from orderwright.application.queries.point_in_time import parse_as_of

    with usage_errors():
        return parse_as_of(text, cli.settings.zone, field="--as-of")
