"""`orderwright simulator`: serve fake external services for development and testing."""

import json
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.support.diagnostics.heartbeat_probes import Heartbeat, NullHeartbeat
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.background_processes import PROCESS_OPTIONS
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.signals import stop_with_parent
from orderwright.entrypoints.cli.web import PortFile

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap.simulator import Behavior


@command(app, "simulator", options=PROCESS_OPTIONS, waits_for_resume=True)
def simulator(  # noqa: PLR0913, PLR0917 - one parameter per option
    cli: Cli,
    ledger: Annotated[
        Path | None,
        typer.Option(
            help="SQLite file in which the fake services record their operations (default: ledger.db in --data-dir)"
        ),
    ] = None,
    host: Annotated[
        str, typer.Option(help="address to listen on; the simulator does not authenticate requests")
    ] = "127.0.0.1",
    port: Annotated[int, typer.Option(help="port to listen on; 0 picks a free port", min=0, max=65535)] = 0,
    port_file: PortFile = None,
    seed: Annotated[int, typer.Option(help="random seed for the fake external services")] = 0,
    latency_ms: Annotated[int | None, typer.Option(help="fixed response delay in milliseconds", min=0)] = None,
    behaviour: Annotated[
        str,
        typer.Option(
            help="JSON object that sets the simulated latency and failures; to see all fields, request GET /control "
            "from a running simulator"
        ),
    ] = "{}",
    *,
    webhook_url: Annotated[
        str, typer.Option(help="URL of /webhooks/services for the warehouse's webhooks, signed with service_token")
    ] = "",
    exposed: Annotated[
        bool, typer.Option("--exposed", help="allow unauthenticated access from other machines")
    ] = False,
) -> None:
    """Serve fake payment, carrier, warehouse, email and risk services over HTTP. They record every operation.

    The carrier returns sample label files, so the ledger contains addresses; `sample_labels` in --behaviour turns
    this off. If a warehouse is `manual`, the carrier delivers parcels without a reported handover (`drop_offs`).
    """
    from orderwright.entrypoints.bootstrap import is_local_host

    cli.start_logging()
    if not exposed and not is_local_host(host):
        raise Usage(
            f"--host {host} would let other machines reach the simulator without authentication; if you want that, "
            "also pass --exposed"
        )
    token = cli.settings.service_token
    if webhook_url and not token:
        raise Misconfigured("--webhook-url needs the setting service_token, which signs the webhooks")
    try:
        import httptools  # noqa: F401 - availability check
    except ImportError:
        raise Misconfigured("the simulator needs the httptools package: pip install httptools") from None
    from orderwright.entrypoints.bootstrap.simulator import LedgerInUse, SimulatorConfig, serve

    ledger_path = ledger or cli.settings.data_dir / "ledger.db"
    ledger_path.parent.mkdir(parents=True, exist_ok=True)
    configuration = _parse_behavior(cli, behaviour, latency_ms)
    directory = cli.settings.runtime_dir
    heartbeat = NullHeartbeat() if directory is None else Heartbeat(directory, "simulator", live_s=cli.settings.stuck_s)
    if cli.with_parent:
        stop_with_parent()
    try:
        serve(
            SimulatorConfig(
                ledger=ledger_path,
                host=host,
                port=port,
                port_file=port_file,
                seed=seed,
                behavior=configuration,
                heartbeat=heartbeat,
                webhook_url=webhook_url,
                webhook_token=token.get_secret_value() if token else "",
            )
        )
    except LedgerInUse as error:
        raise Misconfigured(str(error)) from None
    finally:
        heartbeat.close()


def _parse_behavior(cli: Cli, text: str, latency_ms: int | None) -> "Behavior":
    from pydantic import ValidationError

    from orderwright.entrypoints.bootstrap.simulator import Behavior

    defaults: dict[str, object] = {"sample_labels": True, "drop_offs": "manual" in cli.settings.warehouse_services}
    try:
        configuration = {**defaults, **json.loads(text)}
        if latency_ms is not None:
            configuration["latency"] = {"fixed_ms": latency_ms}
        return Behavior.model_validate_json(json.dumps(configuration))
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        raise Usage(f"--behaviour: {'.'.join(map(str, first['loc'])) or 'JSON'}: {first['msg']}") from None
    except (ValueError, TypeError) as error:
        raise Usage(f"--behaviour is not a JSON object: {error}") from None
