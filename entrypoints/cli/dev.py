"""`orderwright dev`: a whole installation as one tree of processes, until Ctrl-C."""

import os
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.invocation import program
from orderwright.entrypoints.cli.signals import Stopper, stopping
from orderwright.entrypoints.cli.web import has_packages

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.supervisor import Child, Supervisor

START_S = 60.0
LINE_EVERY_S = 5.0
PAGES_PORT = 8080


@command(app, "dev")
def dev(
    cli: Cli,
    workers: Annotated[int, typer.Option(help="worker processes", min=1, max=64)] = 2,
    seed: Annotated[int, typer.Option(help="decides every chance of the simulated outside world")] = 0,
    behaviour: Annotated[str, typer.Option(help="how the outside world behaves, as JSON")] = "{}",
    *,
    headless: Annotated[bool, typer.Option("--headless", help="logs only, no status lines")] = False,
) -> int:
    """Run PostgreSQL, workers, relay, projector, intake, keeper and a simulated outside world until Ctrl-C.

    A process that dies is started again. With a gateway_url of your own in the settings no outside world is simulated; with an alert_mail
    `orderwright watch` runs, too. With the extra `web` there are pages for people, at the address that is printed.
    """
    from orderwright.entrypoints.demo.data_directory import alone_in
    from orderwright.entrypoints.supervisor import Supervisor, children

    with stopping() as stopper, alone_in(cli.settings.data_dir), cli.runtime() as runtime:
        tree = Supervisor(
            _environment(cli),
            heal=runtime.maintenance.restart_embedded_database,
            tell=cli.say,
            grace_s=cli.settings.grace_s,
        )
        try:
            runtime.maintenance.require_schema()
            url = cli.settings.gateway_url or _simulator(
                cli, tree, stopper, ["--seed", str(seed), "--behaviour", _with_drop_offs(cli, behaviour)]
            )
            tree.environment["ORDERWRIGHT_GATEWAY_URL"] = url
            for child in children(workers, watch=bool(cli.settings.alert_mail)):
                if not stopper.is_set():
                    tree.start(child)
            if has_packages() and not stopper.is_set():
                tree.start(_pages())
            if not headless:
                cli.say(_welcome(cli, url, len(tree.pids())))
            _watch(cli, runtime, stopper, headless=headless)
        finally:
            ended = tree.close()
    return 0 if ended else FAILED


def _with_drop_offs(cli: Cli, behaviour: str) -> str:
    """Where people are the warehouse, they tell us that a parcel has left, and nobody tells the simulated carrier."""
    import json

    if cli.settings.warehouse_service != "manual":
        return behaviour
    with suppress(ValueError, TypeError):  # the simulator tells what is wrong
        return json.dumps({"drop_offs": True, **json.loads(behaviour)})
    return behaviour


def _pages() -> "Child":
    from orderwright.entrypoints.supervisor import Child, free_port

    def arguments() -> list[str]:
        """Another installation may take the port between our look and the start; then the next start finds another."""
        return ["web", "--serve", "pages", "--port", str(free_port(PAGES_PORT))]

    return Child(name="web", arguments=arguments, stage=1)


def _simulator(cli: Cli, tree: "Supervisor", stopper: Stopper, behaviour: list[str]) -> str:
    """Start it, and wait until it listens."""
    import time

    from orderwright.domain.errors import Unavailable
    from orderwright.entrypoints.supervisor import Child, free_port

    port_file = cli.settings.data_dir / "simulator.port"
    port_file.unlink(missing_ok=True)
    arguments = ["simulator", "--port-file", str(port_file), "--port", str(free_port()), *behaviour]
    tree.start(Child(name="simulator", arguments=arguments, stage=2))
    deadline = time.monotonic() + START_S
    while not port_file.exists():
        if stopper.wait(0.05) or time.monotonic() > deadline:
            raise Unavailable("the simulator did not start")
    return f"http://127.0.0.1:{port_file.read_text().strip()}"


def _environment(cli: Cli) -> dict[str, str]:
    """Ours, with what was given as options."""
    given = {f"ORDERWRIGHT_{name.upper()}": value for name, value in cli.flags.items()}
    if cli.config:
        given["ORDERWRIGHT_CONFIG"] = str(cli.config)
    return {**os.environ, **given}


def _welcome(cli: Cli, url: str, processes: int) -> str:
    where = f" --data-dir {cli.flags['data_dir']}" if "data_dir" in cli.flags else ""
    return (
        f"{processes} processes run; the outside world is at {url}. In another terminal:\n"
        f"  {program()} stock receive MAIN TEA-500 100 --delivery D-1{where}\n"
        f"  {program()} submit orders.jsonl{where}\n"
        f"  {program()} orders list{where}\n"
        "Ctrl-C ends all of it."
    )


def _watch(cli: Cli, runtime: "Runtime", stopper: Stopper, *, headless: bool) -> None:
    """A line whenever the picture has changed."""
    from orderwright.domain.errors import StoreUnavailable

    last = ""
    while not stopper.wait(LINE_EVERY_S):
        if headless:
            continue
        with suppress(StoreUnavailable):
            counts = runtime.queries.orders.counts()
            line = ", ".join(f"{count} {stage}" for stage, count in counts.items() if count)
            if line and line != last:
                cli.say(line)
            last = line
