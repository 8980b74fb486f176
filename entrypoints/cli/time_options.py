"""Parse command-line options that take a date or time, in the shop's time zone."""

from datetime import datetime

from orderwright.application.support.time_input import parse_time
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.command import Cli
from orderwright.entrypoints.cli.exit_codes import Usage


def parse_time_option(cli: Cli, text: str, option: str, *, end_of_day: bool = False) -> datetime:
    """Parse a date, time or age. Raises `Usage`, naming the option."""
    try:
        return parse_time(text, cli.settings.zone, end_of_day=end_of_day, field=option)
    except CommandRefused as error:
        raise Usage(str(error)) from None
