"""Validate and convert the arguments that many commands take: IDs, order lines, times, notes and reasons.

The database stores IDs in an encoded form. The default time zone of a date or time is the shop's time zone.
"""

import sys
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from unicodedata import normalize

import typer

from orderwright.application.support.files.text_files import EXCEL_ENCODINGS, is_text_encoding
from orderwright.application.support.time_input import parse_time
from orderwright.domain import id_encoding
from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.exit_codes import Usage, usage_errors

if TYPE_CHECKING:
    from orderwright.application.pipeline.dead_letters.decisions import Operator

OrderId = Annotated[str, typer.Argument(metavar="ORDER", help="order ID")]
Note = Annotated[str, typer.Option(help="an explanation, stored in the order's history")]
DeclineCode = Annotated[str | None, typer.Option(help="filter by the code of a decline, such as insufficient_funds")]
Channel = Annotated[str | None, typer.Option(help="filter by sales channel")]
Tag = Annotated[str | None, typer.Option(help="filter by tag")]

AsOfOption = Annotated[
    str | None,
    typer.Option(
        "--as-of",
        metavar="TIME|POSITION",
        help="show the data as it was at this time or at this event log position; a date without a time means the "
        "end of that day",
    ),
]

Reason = Annotated[str, typer.Option("--reason", help="why you are making this change; stored for auditing")]
SkuColumn = Annotated[str, typer.Option(metavar="HEADER", help="header of the file's SKU column", show_default=False)]
QuantityColumn = Annotated[
    str, typer.Option(metavar="HEADER", help="header of the file's quantity column", show_default=False)
]
OrderColumn = Annotated[
    str, typer.Option(metavar="HEADER", help="header of the file's order column", show_default=False)
]
LineColumn = Annotated[
    str, typer.Option(metavar="HEADER", help="header of the file's line number column", show_default=False)
]
TrackingColumn = Annotated[
    str, typer.Option(metavar="HEADER", help="header of the file's tracking number column", show_default=False)
]


def _checked_encoding(name: str | None) -> str | None:
    if name is not None and not is_text_encoding(name):
        common = ", ".join(EXCEL_ENCODINGS)
        raise typer.BadParameter(f"{name[:40]!r} is not a supported text encoding; Excel uses {common}")
    return name


Encoding = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        help="encoding of a file that is not UTF-8, such as cp1252 (Western European) or cp1250 (Central European)",
        callback=_checked_encoding,
    ),
]


def check_column_options(file: object, *headers: str, option: str = "--file") -> None:
    if file is None and any(headers):
        raise Usage(f"the options that name a column need {option}")


def parse_id(text: str, name: str) -> str:
    """Validate and encode an ID. Raises `Usage`, naming the argument `name`."""
    with usage_errors():
        return id_encoding.encode_id(id_encoding.validate_id(text, name))


def checked_id(text: str, name: str = "ORDER") -> str:
    """Validate an ID and return it without the storage encoding. Raises `Usage` if it is malformed."""
    return id_encoding.decode_id(parse_id(text, name))


def encode_prefix(text: str) -> str:
    """Encode the start of an ID for a prefix search."""
    return id_encoding.encode_id(normalize("NFC", text[: id_encoding.MAX_ID_LENGTH]))


def parse_lines(options: list[str] | None, flag: str = "--line") -> list[tuple[int, int]] | None:
    """Parse `--line LINE:QUANTITY` options. Return None if there are none."""
    lines = []
    for text in options or ():
        number, _, quantity = text.partition(":")
        if not (number.isdecimal() and quantity.isdecimal() and int(number) and int(quantity)):
            raise Usage(
                f"{flag} {text}: expected LINE:QUANTITY, such as 2:1 (line 2, quantity 1); order line numbers start "
                "at 1"
            )
        lines.append((int(number), int(quantity)))
    return lines or None


def read_input(path: Path | None) -> bytes:
    """Read a file, or standard input for `-`."""
    return sys.stdin.buffer.read() if str(path) == "-" else Path(str(path)).read_bytes()


def parse_time_option(cli: Cli, text: str, option: str, *, end_of_day: bool = False) -> datetime:
    """Parse a date, time or age. Raises `Usage`, naming the option."""
    with usage_errors():
        return parse_time(text, cli.settings.zone, end_of_day=end_of_day, field=option)


def parse_period(cli: Cli, since: str | None, until: str | None) -> tuple[datetime | None, datetime | None]:
    """Parse `--since` and `--until`. Raises `Usage` if one is invalid or they are swapped."""
    first = None if since is None else parse_time_option(cli, since, "--since")
    last = None if until is None else parse_time_option(cli, until, "--until", end_of_day=True)
    if first and last and first > last:
        raise Usage(f"--since {since} is later than --until {until}; swap them")
    return first, last


def parse_as_of_option(cli: Cli, text: str) -> int | datetime:
    """Parse `--as-of` into an event position or a time. Raises `Usage`."""
    from orderwright.application.pipeline.queries.point_in_time import parse_as_of

    with usage_errors():
        return parse_as_of(text, cli.settings.zone, field="--as-of")


def parse_note(text: str, option: str = "--note") -> str:
    """Validate a note. Raises `Refusal`, naming the option."""
    from orderwright.application.pipeline import submission

    return submission.parse_note(text, option)


def required_reason(reason: str) -> str:
    """Validate `--reason`. Raises `Usage` if it is empty."""
    if not reason.strip():
        raise Usage("--reason is required; explain why you are making this change")
    return parse_note(reason.strip(), "--reason")


def current_operator(cli: Cli, reason: str) -> "Operator":
    """Return the current user as an operator with this reason. Raises `Usage` if the reason is empty."""
    from orderwright.application.pipeline.dead_letters.decisions import Operator

    return Operator(by=cli.actor, reason=required_reason(reason))
