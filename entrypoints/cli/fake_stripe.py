"""`orderwright fake-stripe`: serve a fake Stripe API for development and testing."""

from typing import Annotated

import typer

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.signals import stopping


@command(app, "fake-stripe", waits_for_resume=True)
def fake_stripe(
    cli: Cli,
    port: Annotated[int, typer.Option(help="port to listen on; 0 picks a free port", min=0, max=65535)] = 12111,
) -> None:
    """Serve a fake Stripe API on 127.0.0.1. It accepts any test key, and keeps its data only in memory."""
    from orderwright.entrypoints.bootstrap.simulator import StripeServer

    try:
        server = StripeServer(port)
    except OSError as error:
        raise Misconfigured(f"cannot listen on port {port}: {error.strerror}; choose another with --port") from None
    with server, stopping() as stopper:
        cli.echo(f"The fake Stripe listens on {server.url}")
        server.timeout = 0.1
        while not stopper.is_set():
            server.handle_request()
