"""`orderwright doctor`: run diagnostic checks on the installation."""

from dataclasses import asdict, replace
from typing import Annotated

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import GATEWAY_OPTIONS, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.output import progress


@command(app, "doctor", data=True, settings=GATEWAY_OPTIONS, example="doctor --all")
def doctor(
    cli: Cli,
    *,
    verify_all: Annotated[
        bool,
        typer.Option(
            "--verify-all",
            help="also read the whole event log and check that the data derived from it matches the events",
        ),
    ] = False,
    show_all: Annotated[bool, typer.Option("--all", help="also show the checks that passed")] = False,
) -> int:
    """Check the installation for problems, and show what each problem puts at risk and how to fix it.

    Run it before a restart: it fails for settings that `orderwright run` would refuse. It warns if Orderwright
    has run before and is stopped now, except with the embedded database. Exits with code 1 if a check fails.
    """
    from orderwright.application.back_office.doctor import examine
    from orderwright.application.back_office.doctor.findings import guarantee_title
    from orderwright.application.back_office.doctor.job_queue import NO_PROCESSES
    from orderwright.entrypoints.bootstrap.doctor import doctor_checks
    from orderwright.entrypoints.cli.run_roles import check_startup

    cli.use_dev_simulator()
    with cli.runtime() as runtime, progress("reading events") as show:
        checks = doctor_checks(
            runtime, startup=lambda: check_startup(cli.settings), verify_all=verify_all, on_progress=show
        )
        findings = list(examine(checks))
    problems = [finding for finding in findings if finding.state != "ok"]
    if cli.output_format == "table":
        verdict = f"{len(problems)} of {len(findings)} checks found a problem" if problems else "All checks passed"
        if NO_PROCESSES in findings:
            verdict += ". No worker is running, so orders wait until you start `orderwright run`"
        print(f"{verdict}." if show_all else f"{verdict}. To see every check, add --all.")
        findings = [
            replace(finding, promise=guarantee_title(finding.promise))
            for finding in (findings if show_all else problems)
        ]
    if findings:
        cli.rows([asdict(finding) for finding in findings], ["state", "check", "promise", "why", "fix"])
    return FAILED if any(finding.state == "fail" for finding in problems) else 0
