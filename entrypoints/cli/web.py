"""`orderwright web`: what others may ask or tell over HTTP."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.roles import WORKER, Role, WithParent, serve

if TYPE_CHECKING:
    from orderwright.application.support.health import HeartbeatPort
    from orderwright.entrypoints.bootstrap import Runtime


OUTSIDE = """other machines reach them at this address: whoever comes from there has to sign in (orderwright users add), and his password travels in the open
unless a web server with a certificate stands before the pages (docs/pages.md)"""


@command(app, "web", settings={"grace_s": WORKER["grace_s"]})
def web(
    cli: Cli,
    offers: Annotated[
        str, typer.Option("--serve", help="what this address offers, with commas between: hooks, pages")
    ] = "hooks",
    host: Annotated[str, typer.Option(help="address to listen at; a proxy with TLS belongs before it")] = "127.0.0.1",
    port: Annotated[int, typer.Option(help="port there; 0 takes any free one", min=0, max=65535)] = 8080,
    port_file: Annotated[Path | None, typer.Option(help="where to write the port once it listens")] = None,
    *,
    with_parent: WithParent = False,
) -> int:
    """Serve hooks, by which outside services tell what has happened, and pages for people."""
    _need_packages()
    from orderwright.entrypoints.web.dashboard.auth import is_loopback
    from orderwright.entrypoints.web.role import OFFERS, web_role
    from orderwright.entrypoints.web.server import Address

    names = list(dict.fromkeys(filter(None, map(str.strip, offers.split(",")))))
    if not names or not OFFERS.keys() >= set(names):
        raise Usage(f"--serve takes {' and '.join(OFFERS)}, with commas between")
    address = Address(host=host, port=port, port_file=port_file)

    def make(runtime: "Runtime", pulse: "HeartbeatPort") -> Role:
        role = web_role(runtime, names, address, pulse=pulse)
        for page in role.first_pages():
            cli.say(f"pages for people: {page}")
            if not is_loopback(host):
                cli.say(OUTSIDE)
        return role

    return serve(cli, "web", make, with_parent=with_parent)


def has_packages() -> bool:
    """Whether the extra `web` is installed."""
    from importlib.util import find_spec

    return all(map(find_spec, ("waitress", "werkzeug", "argon2")))


def _need_packages() -> None:
    if not has_packages():
        raise Misconfigured("orderwright web needs more packages: pip install 'orderwright[web]'")
