"""`orderwright webhooks` and `orderwright webhook-sender`: manage and send outgoing webhooks."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, Literal

import msgspec
import typer

from orderwright.entrypoints.cli.app import app as root
from orderwright.entrypoints.cli.background_processes import PROCESS_OPTIONS, serve
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import FAILED, Usage
from orderwright.entrypoints.process_tuning import tune_gc

if TYPE_CHECKING:
    from orderwright.application.back_office.outgoing_webhooks.manager import WebhookManager

app = group("webhooks", "Manage outgoing webhooks, which notify your applications of order and stock events.")

EndpointId = Annotated[int, typer.Argument(help="webhook endpoint ID, as shown by `webhooks list`")]
EVENT_HELP = "event type to send to the endpoint, such as parcel.shipped or the pattern 'order.*'; repeatable"
SECRET_NOTICE = "Store the signing secret now. It is not shown again."  # noqa: S105 - a message


@command(root, "webhook-sender", options=PROCESS_OPTIONS, waits_for_resume=True)
def webhook_sender(
    cli: Cli,
    *,
    until_idle: Annotated[bool, typer.Option("--until-idle", help="send the webhooks that are due, then exit")] = False,
) -> int:
    """Send outgoing webhooks to the endpoints created with `webhooks add`."""
    if until_idle:
        with cli.runtime() as runtime:
            runtime.outgoing_webhooks.sender().run_until_idle()
        return 0
    tune_gc()
    return serve(cli, "webhook-sender", lambda runtime, heartbeat: runtime.outgoing_webhooks.sender(heartbeat))


@command(app, "add", data=True)
def add(
    cli: Cli,
    url: Annotated[str, typer.Argument(help="URL that receives the webhooks as POST requests")],
    event: Annotated[list[str], typer.Option(help=EVENT_HELP)],
) -> None:
    """Create a webhook endpoint that receives future events, and print its signing secret."""
    with _manager(cli) as manager:
        endpoint, secret = manager.add(url, event, actor=cli.actor)
    cli.object({"id": endpoint, "url": url, "events": event, "secret": secret})
    cli.echo(SECRET_NOTICE)


@command(app, "list", data=True)
def list_endpoints(cli: Cli) -> None:
    """Show each webhook endpoint with its backlog, circuit breaker and last error."""
    with _manager(cli) as manager:
        rows = [{**asdict(status), "lag_s": round(status.lag_s, 1)} for status in manager.statuses()]
    columns = ["id", "url", "events", "enabled", "breaker", "pending", "failed", "lag_s", "last_error"]
    cli.rows(rows, columns, empty="no webhook endpoints")


@command(app, "update")
def update(
    cli: Cli,
    endpoint: EndpointId,
    url: Annotated[
        str | None,
        typer.Option(help="new URL of the webhook endpoint; webhooks that are already queued will use the new URL too"),
    ] = None,
    event: Annotated[list[str] | None, typer.Option(help=EVENT_HELP)] = None,
) -> None:
    """Change a webhook endpoint's URL or replace its event types."""
    if not (url or event):
        raise Usage("nothing to update; pass --url or --event")
    with _manager(cli) as manager:
        manager.update(endpoint, url, event, actor=cli.actor)
    cli.echo(f"updated endpoint {endpoint}")


@command(app, "test", data=True, waits_for_resume=True)
def send_test(cli: Cli, endpoint: EndpointId) -> int:
    """Send a signed `webhook.test` event from this machine. Exits with 1 unless the endpoint accepts it."""
    with _manager(cli) as manager:
        response = manager.send_test(endpoint)
    cli.object({"delivered": response.ok, "result": response.summary})
    return 0 if response.ok else FAILED


@command(app, "deliveries", data=True)
def deliveries(
    cli: Cli,
    endpoint: Annotated[int | None, typer.Argument(help="webhook endpoint ID (default: all endpoints)")] = None,
    state: Annotated[
        Literal["pending", "delivered", "failed"] | None,
        typer.Option(help="list only webhook deliveries in this state"),
    ] = None,
    order: Annotated[str | None, typer.Option(help="list only webhook deliveries for this order ID")] = None,
    limit: Annotated[int, typer.Option(help="maximum number of webhook deliveries to list", min=1, max=100_000)] = 50,
) -> None:
    """List webhook deliveries, newest first. JSON output includes the request bodies."""
    with _manager(cli) as manager:
        found = manager.deliveries(endpoint, state=state, order_id=order, limit=limit)
    rows = (
        msgspec.structs.asdict(delivery)
        | {
            "body": msgspec.json.decode(delivery.body),
            "due_at": delivery.due_at if delivery.state == "pending" else None,
        }
        for delivery in found
    )
    columns = ["id", "endpoint", "type", "subject", "state", "attempts", "result", "attempted_at", "due_at"]
    cli.rows(rows, columns, empty="no deliveries")


@command(app, "resend")
def resend(
    cli: Cli,
    delivery: Annotated[list[int], typer.Argument(help="webhook delivery IDs, as shown by `webhooks deliveries`")],
) -> None:
    """Send webhooks again, with the same `webhook-id` header and body."""
    with _manager(cli) as manager:
        manager.resend(delivery, actor=cli.actor)
    cli.echo(f"these webhook deliveries will be sent again: {', '.join(map(str, delivery))}")


@command(app, "rotate-secret", data=True)
def rotate_secret(
    cli: Cli,
    endpoint: EndpointId,
    overlap_hours: Annotated[
        int,
        typer.Option(
            help="number of hours during which webhooks are signed with both the old and the new secret", min=0, max=720
        ),
    ] = 24,
) -> None:
    """Replace a webhook endpoint's signing secret, and print the new one."""
    with _manager(cli) as manager:
        secret = manager.rotate_secret(endpoint, timedelta(hours=overlap_hours), actor=cli.actor)
    cli.object({"id": endpoint, "secret": secret})
    cli.echo(SECRET_NOTICE)


@command(app, "disable")
def disable(cli: Cli, endpoint: EndpointId) -> None:
    """Stop sending webhooks to an endpoint until it is enabled again. No events are lost."""
    with _manager(cli) as manager:
        manager.set_enabled(endpoint, enabled=False, actor=cli.actor)
    cli.echo(f"disabled endpoint {endpoint}")


@command(app, "enable")
def enable(cli: Cli, endpoint: EndpointId) -> None:
    """Resume sending webhooks to an endpoint, starting with the events that it missed."""
    with _manager(cli) as manager:
        manager.set_enabled(endpoint, enabled=True, actor=cli.actor)
    cli.echo(f"enabled endpoint {endpoint}")


@command(app, "remove")
def remove(
    cli: Cli,
    endpoint: EndpointId,
    *,
    yes: Annotated[bool, typer.Option("--yes", help="confirm that the webhook endpoint should be deleted")] = False,
) -> None:
    """Delete a webhook endpoint with its unsent webhooks and its delivery history."""
    if not yes:
        raise Usage(
            f"removing endpoint {endpoint} deletes its unsent webhooks and its delivery history; pass --yes to confirm"
        )
    with _manager(cli) as manager:
        manager.remove(endpoint, actor=cli.actor)
    cli.echo(f"removed endpoint {endpoint}")


def dev_allowed_networks(cli: Cli) -> str:
    """Return `webhook_allowed_networks` with the loopback addresses that `orderwright dev` adds."""
    return f"{cli.settings.webhook_allowed_networks} 127.0.0.0/8 ::1".strip()


@contextmanager
def _manager(cli: Cli) -> Iterator["WebhookManager"]:
    from orderwright.entrypoints.demo.data_directory import is_dev_running

    settings, origins = cli.loaded
    if is_dev_running(settings.data_dir):
        cli.loaded = settings.model_copy(update={"webhook_allowed_networks": dev_allowed_networks(cli)}), origins
    with cli.runtime() as runtime:
        yield runtime.outgoing_webhooks.manager()
