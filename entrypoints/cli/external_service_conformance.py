"""`orderwright services`: test that a custom external service implements the API that Orderwright expects.

The service types are payment, carrier, warehouse, email and risk. A subcommand prints the OpenAPI document of each
type.
"""

import json
import shlex
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import asdict
from functools import partial
from itertools import tee
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from orderwright.domain.errors import Misconfigured
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.cli.arguments import parse_id
from orderwright.entrypoints.cli.command_decorator import GATEWAY_OPTIONS, Cli, command, group
from orderwright.entrypoints.cli.exit_codes import FAILED, Usage
from orderwright.entrypoints.cli.output import cell

if TYPE_CHECKING:
    from orderwright.application.back_office.conformance import CheckResult
    from orderwright.domain.values import Money

app = group("services", "List the providers in use, test a custom service, or print the API that it must implement.")

Name = Literal["payment", "carrier", "warehouse", "mail", "risk"]
_TEST_TOKEN = "tok_visa"  # noqa: S105 - a test card


@command(app, "check", data=True, settings=GATEWAY_OPTIONS)
def check(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    name: Annotated[
        Name,
        typer.Argument(help="type of service to test, such as payment", show_default=False),
    ],
    service: Annotated[
        str, typer.Argument(help="external service to test: URL or package.module:factory (default: from the settings)")
    ] = "",
    *,
    sandbox: Annotated[
        bool,
        typer.Option(
            "--sandbox",
            help="confirm that the external service is a sandbox; required if the service does not report that "
            "it is in test mode",
        ),
    ] = False,
    token: Annotated[str, typer.Option(help="payment token to use for testing an approved payment")] = _TEST_TOKEN,
    token_command: Annotated[
        str,
        typer.Option(
            help="command that pays at a test checkout and prints the token, or nothing if the provider has no such "
            "payments; it receives the amount in minor units, the currency, and `authorized` or `captured`"
        ),
    ] = "",
    declined: Annotated[str, typer.Option(help="payment token to use for testing a declined payment")] = "",
    currency: Annotated[
        str, typer.Option(help="currency to use when testing a payment service or a risk service")
    ] = "EUR",
    sku: Annotated[
        str, typer.Option(help="SKU to use when testing a warehouse service; the warehouse must have 20 units in stock")
    ] = "CHECK",
    ship_command: Annotated[
        str,
        typer.Option(
            help="command that makes a warehouse's sandbox ship one unit in a box of its own, and exits when the box "
            "has left; it receives the pick's reference and the SKU. Without it, boxes are not checked"
        ),
    ] = "",
    warehouse: Annotated[
        str, typer.Option(help="ID of the warehouse whose service to test (default: the setting warehouse_service)")
    ] = "",
    email: Annotated[str, typer.Option(help="recipient address for testing an email service")] = "",
    timeout: Annotated[
        float, typer.Option(help="seconds to wait for the external service to finish an operation", min=0)
    ] = 30,
) -> int:
    """Send test requests to a service and report which of the required guarantees it meets.

    The service must report test mode, unless you pass --sandbox. Exits with code 1 if a check fails.

    With a Stripe test key, it saves a test card, pays for an order in two parcels, and reports whether the account has
    multicapture.
    """
    from orderwright.application.back_office.conformance import CHECKS, CheckRunner, run_checks
    from orderwright.application.back_office.conformance.carrier import allowed_rates_check
    from orderwright.application.back_office.conformance.check import TEST_ADDRESS
    from orderwright.application.back_office.conformance.payment import CHECKOUT

    if warehouse and (name != "warehouse" or service):
        raise Usage("--warehouse selects a warehouse service from the settings; use `services check warehouse` alone")
    if service:
        cli.flags[f"{name}_service"] = service
    with cli.runtime() as runtime:
        adapters = runtime.gateway.of_warehouse(warehouse) if warehouse else runtime.gateway
        gateway = adapters.single_service(name)
        _require_test_mode(adapters.mode(name), is_test=sandbox)
        checks = list(CHECKS[name])
        provider = adapters.payment_provider() if name == "payment" else None
        test_payment = None
        if name == "payment" and token_command:
            test_payment = partial(_run_token_command, token_command, timeout)
        elif provider and provider.test_payment and token == _TEST_TOKEN:
            test_payment = partial(provider.test_payment, gateway.payments)
        if test_payment:
            checks += CHECKOUT
        elif provider and (account := provider.payments.sandbox(gateway.payments)):
            checks += account.checks()
            if token == _TEST_TOKEN:
                token = account.test_token()
        origin, sender = next(iter(cli.settings.ship_from.items()), ("MAIN", None))
        runner = CheckRunner(
            service=gateway,
            unauthorized_service=adapters.with_invalid_token(name),
            token=token,
            test_payment=test_payment,
            reads_checkouts=bool(test_payment and gateway.checkouts and gateway.checkouts.prefixes()),
            declined=declined,
            currency=currency,
            sku=parse_id(sku, "--sku"),
            email=email,
            one_capture=cli.settings.one_capture,
            hands_over="" in cli.settings.warehouse_services and gateway.can_hand_over(),
            looks_up_keys=not gateway.has_payment_history(),
            warehouse=(warehouse or "MAIN") if name == "warehouse" else origin,
            buys_labels=any(item.buys_labels for item in cli.settings.warehouses if item.id == warehouse),
            ship_unit=partial(_run_ship_command, ship_command, timeout) if ship_command else None,
            ship_to=sender.address() if sender and name == "carrier" else TEST_ADDRESS,  # real and domestic
            timeout_s=timeout,
        )
        if name == "carrier" and hasattr(gateway.carrier, "survey_rates"):
            checks.append(allowed_rates_check(gateway.survey_rates))
        results, printed = tee(run_checks(checks, runner))  # each result is printed as soon as its check ends
        if cli.output_format == "table":
            _print_results(results)
        else:
            cli.rows(map(asdict, results), [])
    return FAILED if any(result.state == "fail" for result in printed) else 0


@command(app, "openapi")
def openapi(
    _cli: Cli,
    name: Annotated[
        Name | None,
        typer.Argument(help="print the OpenAPI document for this type of external service (default: all types)"),
    ] = None,
) -> None:
    """Print the OpenAPI 3.1 specification that a custom HTTP service must implement."""
    from orderwright.entrypoints.bootstrap import service_protocol

    typer.echo(json.dumps(service_protocol(name or ""), indent=2))


def _run_token_command(command_line: str, timeout_s: float, amount: "Money", captured: bool) -> str | None:
    payment = [str(amount.amount), amount.currency, "captured" if captured else "authorized"]
    return _run_command("--token-command", command_line, payment, timeout_s).strip() or None


def _run_ship_command(command_line: str, timeout_s: float, reference: str, sku: str) -> None:
    _run_command("--ship-command", command_line, [reference, decode_id(sku)], timeout_s)


def _run_command(option: str, command_line: str, arguments: list[str], timeout_s: float) -> str:
    try:
        return subprocess.check_output([*shlex.split(command_line), *arguments], text=True, timeout=timeout_s)
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        raise Misconfigured(f"{option} failed: {error}") from None


def _require_test_mode(mode: str, *, is_test: bool) -> None:
    if mode == "live":
        raise Misconfigured("this service is in live mode, so testing it would move real money or goods; use a sandbox")
    if mode != "test" and not is_test:
        raise Misconfigured(
            "the service does not report that it is in test mode; if you are sure that it is a sandbox, pass --sandbox"
        )


def _print_results(results: Iterable["CheckResult"]) -> None:
    """Print each result as it arrives, followed by its details."""
    for result in results:
        label = {"ok": "found", "fail": "actual", "skip": "reason"}[result.state]
        reasons = {"expected": result.expected, label: result.came}
        lines = [f"{result.state:<6}{result.promise}"]
        lines += [f"      {name + ':':<10}{text}" for name, text in reasons.items() if text]
        sys.stdout.write("".join(cell(line) + "\n" for line in lines))
        sys.stdout.flush()
