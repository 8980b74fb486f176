"""Step worker for benchmarks. Works like `orderwright worker`, but can use in-process gateways.

Prints `ready` once started. On SIGTERM, prints its CPU time in seconds and exits.
"""

import argparse
import os
import resource
import signal
import sys
import time

from orderwright import CustomStep, StepOrder, StepResult
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.diagnostics import logs
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from tests.kit.keys import MASTER_KEY_ENV

SECRETS = ("DATABASE_URL", "ORDERWRIGHT_BROKER_URL")


def _succeed(_order: StepOrder, _key: str) -> StepResult:
    return StepResult.done()


def _time_out(_order: StepOrder, _key: str) -> StepResult:
    time.sleep(1)
    raise TimeoutError("the service is down")


def _is_tenth(order: StepOrder) -> bool:
    return order.order_id.endswith("0")


INSTANT = CustomStep("erp", before="allocate", run=_succeed)
SERVICE_UP = CustomStep("erp", before="allocate", run=_succeed, when=_is_tenth)
SERVICE_DOWN = CustomStep("erp", before="allocate", run=_time_out, when=_is_tenth)


def main() -> None:
    """Run one worker until SIGTERM."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--gateway", default="", help="URL of the simulator (default: in-process gateways)")
    parser.add_argument("--batch", type=int, default=200)
    parser.add_argument("--threads", type=int, default=16)
    parser.add_argument("--step", default="", help="name of a custom step in this module")
    options = parser.parse_args()
    logs.configure(pretty=False, level="warning")
    flags = {
        "gateway_url": options.gateway or None,
        "custom_steps": [f"{__name__}:{options.step}"] if options.step else None,
        "batch": options.batch,
        "call_threads": options.threads,
        "in_flight": max(1000, 4 * options.threads),
    }
    settings, _ = load(flags, environment=MASTER_KEY_ENV | {name: os.environ[name] for name in SECRETS})
    with Runtime(settings) as runtime:
        gateways = None if options.gateway else StatelessServices().gateways()
        role = processes.step_worker(runtime, gateways=gateways)
        signal.signal(signal.SIGTERM, lambda *_: role.stop())
        sys.stdout.write("ready\n")
        sys.stdout.flush()
        role.run()
    usage = resource.getrusage(resource.RUSAGE_SELF)
    sys.stdout.write(f"{usage.ru_utime + usage.ru_stime:.3f}\n")


if __name__ == "__main__":
    main()
