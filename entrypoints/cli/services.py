"""`orderwright services`: whether a service keeps its promises, and the protocol for services of one's own."""

import sys
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import GATEWAY, Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.ids import parse_id

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from orderwright.application.conformance import CheckResult

app = group("services", "Services of your own: see whether they keep their promises, print the protocol.")

Name = Literal["payment", "carrier", "warehouse", "mail", "risk"]


@command(app, "check", data=True, settings=GATEWAY)
def check(  # noqa: PLR0913 - one option each
    cli: Cli,
    name: Annotated[Name, typer.Argument(help="payment, carrier, warehouse, mail or risk", show_default=False)],
    service: Annotated[
        str, typer.Argument(help="https://... or package.module:factory, instead of the one in the settings")
    ] = "",
    *,
    sandbox: Annotated[
        bool, typer.Option("--sandbox", help="yes, it is one: nothing that it does is real, though it does not say so")
    ] = False,
    token: Annotated[str, typer.Option(help="payment: one that is paid, as orders have it")] = "tok_visa",  # noqa: S107 - the card of nobody
    declined: Annotated[str, typer.Option(help="payment: one that is declined")] = "",
    currency: Annotated[str, typer.Option(help="payment, risk: what it deals in")] = "EUR",
    sku: Annotated[str, typer.Option(help="warehouse: an article that is there")] = "CHECK",
    email: Annotated[str, typer.Option(help="mail: who gets the letters, if it writes to addresses")] = "",
    timeout: Annotated[float, typer.Option(help="seconds that a decision may be pending", min=0)] = 30,
) -> int:
    """Ask a service in test mode for what the pipeline asks for, and say which promises it keeps.

    Exit code 1 if it breaks one. Only services that say that they are in test mode are asked, unless you say so.
    """
    from orderwright.application.conformance import PROMISES, CheckRunner, examine

    if service:
        cli.flags[f"{name}_service"] = service
    with cli.runtime() as runtime:
        outside = runtime.gateway.alone(name)
        _refuse_live(runtime.gateway.mode(name), is_test=sandbox)
        trial = CheckRunner(
            outside=outside,
            stranger=runtime.gateway.stranger(name),
            token=token,
            declined=declined,
            currency=currency,
            sku=parse_id(sku, "--sku"),
            email=email,
            one_capture=cli.settings.one_capture,
            hands_over=not cli.settings.warehouse_service,
            patience_s=timeout,
        )
        states: set[str] = set()
        found = _noted(examine(PROMISES[name], trial), states)
        if cli.form == "table":
            _tell(found)
        else:
            cli.rows(map(asdict, found), [])
    return FAILED if "fail" in states else 0


@command(app, "openapi")
def openapi(
    _cli: Cli,
    name: Annotated[Name | None, typer.Argument(help="this service alone", show_default=False)] = None,
) -> None:
    """Print what a service of your own is asked over HTTP, and what it may answer, as an OpenAPI 3.1 document."""
    import json

    from orderwright.entrypoints.bootstrap import service_protocol

    typer.echo(json.dumps(service_protocol(name or ""), indent=2))


def _refuse_live(mode: str, *, is_test: bool) -> None:
    if mode == "live":
        raise Misconfigured("this service is in live mode, and the check would move real money or goods: name another")
    if mode != "test" and not is_test:
        raise Misconfigured("this service does not say that it is in test mode; if it is, say --sandbox")


def _noted(found: "Iterable[CheckResult]", states: set[str]) -> "Iterator[CheckResult]":
    for one in found:
        states.add(one.state)
        yield one


def _tell(found: "Iterable[CheckResult]") -> None:
    """Each as soon as it is known; what is broken with its reasons below."""
    from orderwright.application.support.logs import printable

    for one in found:
        reasons = {"expected": one.expected, "came": one.came} if one.state == "fail" else {"why": one.came}
        lines = [f"{one.state:<6}{one.promise}"]
        lines += [f"      {name + ':':<10}{text}" for name, text in reasons.items() if text]
        sys.stdout.write("".join(printable(line) + "\n" for line in lines))
        sys.stdout.flush()
