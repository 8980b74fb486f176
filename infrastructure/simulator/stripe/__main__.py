"""`python -m orderwright.infrastructure.simulator.stripe`: the stand-in as a process, until SIGTERM or SIGINT."""

import argparse
import signal
import sys
from pathlib import Path
from threading import Thread

from orderwright.infrastructure.simulator.stripe.server import StripeServer


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="stripe", description="Plays Stripe on 127.0.0.1; forgets everything at its end."
    )
    parser.add_argument("--port", type=int, default=0, help="port on 127.0.0.1; 0 takes any free one")
    parser.add_argument("--port-file", type=Path, help="where to write the port once it listens")
    options = parser.parse_args(arguments)
    try:
        server = StripeServer(options.port)
    except OSError as error:
        sys.stderr.write(f"stripe: {error}\n")
        return 1
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: Thread(target=server.shutdown).start())
    if options.port_file is not None:
        draft = options.port_file.with_name(options.port_file.name + ".part")
        draft.write_text(f"{server.server_port}\n", encoding="ascii")
        draft.replace(options.port_file)
    sys.stderr.write(f"stripe: listens on {server.url}\n")
    with server:
        server.serve_forever(poll_interval=0.1)
    return 0


if __name__ == "__main__":
    sys.exit(main())
