"""Run the fake Stripe server until SIGTERM or SIGINT: `python -m orderwright.infrastructure.simulator.stripe`."""

import argparse
import signal
import sys
from pathlib import Path
from threading import Thread

from orderwright.infrastructure.simulator.stripe.server import StripeServer


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="stripe", description="Run a fake Stripe API on 127.0.0.1. All data is lost on exit."
    )
    parser.add_argument("--port", type=int, default=0, help="port on 127.0.0.1; 0 selects a free port")
    parser.add_argument("--port-file", type=Path, help="file to write the port to once the server is listening")
    options = parser.parse_args(arguments)
    try:
        server = StripeServer(options.port)
    except OSError as error:
        sys.stderr.write(f"stripe: {error}\n")
        return 1
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(signal_number, lambda *_: Thread(target=server.shutdown).start())
    if options.port_file is not None:
        temporary_file = options.port_file.with_name(options.port_file.name + ".part")
        temporary_file.write_text(f"{server.server_port}\n", encoding="ascii")
        temporary_file.replace(options.port_file)
    sys.stderr.write(f"stripe: listening on {server.url}\n")
    with server:
        server.serve_forever(poll_interval=0.1)
    return 0


if __name__ == "__main__":
    sys.exit(main())
