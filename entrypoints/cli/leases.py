"""`orderwright leases`: show which process holds each lease and when the lease expires.

A lease is a distributed lock with a timeout.
"""

from dataclasses import asdict

from orderwright.entrypoints.cli.command_decorator import Cli, command, group

app = group("leases", "Show which process owns each lease (a distributed lock with a timeout).")

COLUMNS = ["name", "state", "holder", "jobs", "epoch", "since", "expires_at", "beacon"]


@command(app, "list", data=True)
def list_leases(cli: Cli) -> None:
    """List leases and their owners. A lease marked `free` was not released, but another process can take it over.

    `process:7` is the lease of a worker or a standby process, and `jobs` counts the jobs that it is running.
    `projector:order_summary/2` and `relay:0` are partitions, `projector-member:1` is a participating projector, and the
    owner of `relay:sweep` recovers the jobs of dead workers.
    """
    with cli.runtime() as runtime:
        leases = [*runtime.coordination.process_leases(), *runtime.coordination.held()]
    rows = [{**asdict(lease), "state": "held" if lease.held else "free"} for lease in leases]
    cli.rows(rows, COLUMNS, empty="no leases are held")
