"""Command that serves the fake external services (payment gateway, carrier and others) for tests and benchmarks."""

import argparse
import json
import sys
from pathlib import Path

from orderwright.infrastructure.simulator.ledger import LedgerInUse
from orderwright.infrastructure.simulator.server import SimulatorConfig, serve
from orderwright.infrastructure.simulator.settings import Behavior


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="simulator", description="Simulate payment, carrier, warehouse, email and risk services."
    )
    parser.add_argument(
        "--ledger",
        type=Path,
        required=True,
        help="SQLite file in which the simulator records its operations; created if missing",
    )
    parser.add_argument("--port", type=int, default=0, help="port on 127.0.0.1; 0 selects a free port")
    parser.add_argument("--port-file", type=Path, help="file to write the listening port to")
    parser.add_argument("--seed", type=int, default=0, help="seed for all random outcomes")
    parser.add_argument(
        "--latency-ms", type=int, help="fixed delay of every response; overrides the latency in --config"
    )
    parser.add_argument(
        "--config",
        default="{}",
        help="the simulator's latency and failure settings as JSON; GET /control on a running simulator "
        "shows all fields",
    )
    options = parser.parse_args(arguments)
    try:
        fields = json.loads(options.config)
        if options.latency_ms is not None:
            fields["latency"] = {"fixed_ms": options.latency_ms}
        behavior = Behavior.model_validate_json(json.dumps(fields))
    except ValueError as error:
        parser.error(f"--config: {error}")
    config = SimulatorConfig(
        ledger=options.ledger,
        port=options.port,
        port_file=options.port_file,
        seed=options.seed,
        behavior=behavior,
    )
    try:
        serve(config)
    except (LedgerInUse, OSError) as error:
        sys.stderr.write(f"simulator: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
