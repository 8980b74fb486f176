"""`orderwright events`: print or follow the event log."""

import select
import sys
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.pipeline.damaged_orders import omit
from orderwright.domain.event import TimelineEvent
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.arguments import parse_id, parse_period
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage, usage_errors
from orderwright.entrypoints.cli.output import cell
from orderwright.entrypoints.cli.signals import Stopper, stopping

if TYPE_CHECKING:
    from orderwright.application.pipeline.ports.event_feed import FeedPage
    from orderwright.application.pipeline.ports.store import RecordedEvent


@command(app, "events", data=True)
def events(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    *,
    after: Annotated[
        int, typer.Option(metavar="POSITION", min=0, help="start after this position in the event log")
    ] = 0,
    types: Annotated[
        list[str] | None, typer.Option("--type", help="show only events of this type, such as Captured; repeatable")
    ] = None,
    order: Annotated[
        str | None,
        typer.Option(
            metavar="ID",
            help="show only the events of the order with this ID; stock events are left out, even if this order "
            "caused them",
        ),
    ] = None,
    since: Annotated[
        str | None, typer.Option(help="show only events since this date or time; 2h means two hours ago")
    ] = None,
    until: Annotated[
        str | None, typer.Option(help="show only events up to this date or time; 2h means two hours ago")
    ] = None,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="keep printing new events until interrupted")] = False,
) -> None:
    """Print events in order. Personal data stays encrypted, and payment tokens are redacted.

    --since and --until are inclusive and use the time_zone setting. --follow exits with code 5 if the database becomes
    unreachable. An event that cannot be decoded ends --follow; otherwise it is left out, and the exit code is 4.
    """
    from orderwright.application.pipeline.feed.envelope import from_recorded
    from orderwright.application.pipeline.feed.reader import read_pages, type_names
    from orderwright.application.pipeline.ports.event_feed import EventFilter

    if follow and cli.output_format == "json":
        raise Usage(
            "--follow prints events continuously, so the output cannot be a single JSON array; use --output jsonl"
        )
    if follow and until is not None:
        raise Usage("--follow and --until cannot be combined; remove one")
    with usage_errors():
        selected_types = type_names(name.strip() for names in types or () for name in names.split(","))
    order_id = None if order is None else parse_id(order, "--order")
    first, last = parse_period(cli, since, until)
    matching = EventFilter(types=selected_types, order_id=order_id, since=first, until=last)
    with cli.runtime() as runtime:
        pages = read_pages(
            runtime.open_feed(), matching, after=after, follow=follow, on_damage=None if follow else omit
        )
        with stopping() as stopper:
            recorded = _until_stopped(pages, stopper, follow=follow)
            if cli.output_format == "table":
                _print_lines(cli, recorded)
            else:
                cli.rows((from_recorded(event).to_dict() for event in recorded), ())


def _until_stopped(pages: Iterable["FeedPage"], stopper: Stopper, *, follow: bool) -> Iterator["RecordedEvent"]:
    """Flush and check for signals between pages, so that the output always ends with a complete line."""
    for page in pages:
        yield from page.events
        sys.stdout.flush()
        if follow and (stopper.is_set() or _is_stdout_closed()):
            return
        if stopper.is_set():
            raise KeyboardInterrupt  # an incomplete export must not exit with 0


def _is_stdout_closed() -> bool:
    """Detect a closed pipe without writing, so that `--follow | head` exits even if no new event arrives."""
    poll = select.poll()
    poll.register(sys.stdout, select.POLLOUT)
    return any(flags & (select.POLLERR | select.POLLHUP) for _, flags in poll.poll(0))


def _print_lines(cli: Cli, events: Iterable["RecordedEvent"]) -> None:
    """Print fixed-width lines. A regular table would buffer rows to measure its columns."""
    from orderwright.application.pipeline.feed.envelope import from_recorded

    zone, recorded = cli.settings.zone, None
    for recorded in events:
        envelope = from_recorded(recorded)
        time = envelope.recorded_at.astimezone(zone).isoformat(timespec="seconds")
        summary = recorded.event.summary() if isinstance(recorded.event, TimelineEvent) else ""
        if envelope.sku:
            summary = f"{getattr(envelope.event, 'quantity', 'all')} x {envelope.sku} at {envelope.warehouse}"
        line = f"{envelope.position:>8}  {time}  {envelope.type:<22}  {envelope.order_id or '-':<12}  {summary}"
        sys.stdout.write(cell(line.rstrip()) + "\n")
    if recorded is None:
        cli.echo("no matching events")
