"""One decision after the other, from a file: what is refused is named, and the others are carried out."""

from collections.abc import Callable, Sequence
from typing import Protocol, TypeVar

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.command import Cli
from orderwright.entrypoints.cli.exit_codes import OK, PARTIAL, REFUSED
from orderwright.entrypoints.cli.progress import progress

NAMED = 20


class Row(Protocol):
    """`place` names the file and the line."""

    @property
    def place(self) -> str: ...


R = TypeVar("R", bound=Row)


def each(cli: Cli, rows: Sequence[R], decide: Callable[[R], str], *, done: str) -> int:
    """`decide` returns what is to be said, or nothing if all went as it should. Returns the exit code."""
    carried_out, told = 0, 0
    with progress(done) as show:
        for number, row in enumerate(rows, 1):
            try:
                words, is_done = decide(row), True
            except CommandRefused as refused:
                words, is_done = str(refused), False
            carried_out += is_done
            if words and (told := told + 1) <= NAMED:
                cli.say(f"{row.place}: {words}")
            show(number, len(rows))
    if told > NAMED:
        cli.say(f"... and {told - NAMED} lines more")
    cli.say(f"{carried_out} of {len(rows)} {done}")
    if carried_out == len(rows):
        return OK
    return PARTIAL if carried_out else REFUSED
