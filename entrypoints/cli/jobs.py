"""`orderwright jobs`: inspect the job queue and rebuild it from events."""

from dataclasses import asdict
from typing import Annotated, Any

import typer

from orderwright.application.pipeline.queries.job_descriptions import describe_job
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.jobs import JobRow
from orderwright.domain.process.core.order_view import OrderView
from orderwright.entrypoints.cli.arguments import parse_id
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.output import progress

app = group("jobs", "Inspect, audit and rebuild the job queue.")

COLUMNS = ["order_id", "step", "job", "state", "attempts", "due_at", "last_error"]


@command(app, "list", data=True)
def list_jobs(
    cli: Cli,
    order: Annotated[str | None, typer.Option(help="filter by order ID")] = None,
    state: Annotated[
        str | None, typer.Option(help="filter by job state: ready, running or dead (moved to the dead-letter queue)")
    ] = None,
    limit: Annotated[int, typer.Option(help="maximum number of jobs to list", min=1)] = 200,
) -> None:
    """List scheduled, running and failed jobs."""
    with cli.runtime() as runtime:
        jobs = runtime.queries.jobs.find(order_id=parse_id(order, "--order") if order else None, state=state)
    to_row = described_job_row if cli.output_format == "table" else job_row
    cli.rows([to_row(job) for job in jobs[:limit]], COLUMNS, empty="no jobs")
    if len(jobs) > limit:
        cli.echo(f"{limit} of {len(jobs)} jobs shown; increase --limit to show more")


def job_row(job: JobRow) -> dict[str, Any]:
    """Convert a job to an output row."""
    key = job.key
    identity = {"order_id": decode_id(key.order_id), "step": key.step.value, "part": key.part, "ordinal": key.ordinal}
    return {**identity, **{name: value for name, value in job._asdict().items() if name != "key"}}


def described_job_row(job: JobRow, view: OrderView | None = None) -> dict[str, Any]:
    """Convert a job to a table row, which also says what the job does."""
    return job_row(job) | {"job": describe_job(view, job.key, job.dependency)}


@command(app, "rebuild", data=True)
def rebuild(cli: Cli) -> None:
    """Recreate missing jobs, and the ends of reservations, from the events. Safe while workers are running."""
    with cli.runtime() as runtime, progress("reading events") as show:
        result = runtime.maintenance.rebuild_job_queue(show)
    cli.object(asdict(result))


@command(app, "audit", data=True)
def audit(cli: Cli) -> int:
    """List open orders that are stuck because no job is queued for them. Exits with code 1 if there are any."""
    with cli.runtime() as runtime, progress("reading events") as show:
        stuck = runtime.queries.jobs.stuck_orders(show)
    rows = [asdict(order) for order in stuck]
    cli.rows(rows, ["order_id", "why"], empty="no stuck orders")
    return FAILED if stuck else 0
