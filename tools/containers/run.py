"""Test the Compose installation and the testcontainers setup with real containers. Needs Debian and root.

    sudo python tools/containers/run.py  # needs docker.io, docker-compose, debootstrap
    sudo python tools/containers/run.py --folder /var/tmp/ow-containers  # keeps images for the next run

This is not part of `make test`, because it starts a Docker daemon and downloads Debian packages and wheels. It needs no
registry: `images.py` builds substitutes for third-party images. Prints timings, and exits with 0 if all checks pass.
"""

import argparse
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path

import images
from engine import Engine, files_limit
from installation import ROOT, Installation

TESTS = (
    "tests/integration/infrastructure/postgres",
    "tests/integration/infrastructure/messaging/test_rabbitmq_broker.py",
    "tests/integration/kit/servers/test_servers.py",
)


def main() -> int:
    """Build the images, test the Compose installation, then run the testcontainers tests."""
    options = _options()
    with ExitStack() as stack:
        directory = Path(
            options.folder or stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-containers-", dir="/var/tmp"))
        )
        engine = stack.enter_context(Engine(directory))
        _timed("base image by debootstrap", lambda: images.build_base(directory, engine.environment))
        _timed("substitute images", lambda: images.build_substitutes(engine.environment))
        _timed("wheels", lambda: images.fetch_wheels(options.python, engine.environment))
        _timed("Orderwright image, offline", lambda: images.build_orderwright(engine.environment))
        print(images.sizes(engine.environment), flush=True)
        _compose(engine.environment, options.orders)
        return 0 if options.no_tests else _tests(engine.environment, options.python, options.tests)


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--folder", help="directory in which to keep Docker data and the Debian root (default: temporary)"
    )
    parser.add_argument("--python", default=sys.executable, help="interpreter with pip and the test dependencies")
    parser.add_argument("--orders", type=int, default=400, help="orders to submit in each of two rounds")
    parser.add_argument("--no-tests", action="store_true", help="test only the Compose installation")
    parser.add_argument("--tests", nargs="*", default=list(TESTS), help="tests to run with testcontainers")
    return parser.parse_args()


def _compose(environment: Mapping[str, str], orders: int) -> None:
    installation = Installation(
        {
            **environment,
            "POSTGRES_IMAGE": images.SUBSTITUTES["postgres"],
            "RABBITMQ_IMAGE": images.SUBSTITUTES["rabbitmq"],
            "ETCD_IMAGE": images.SUBSTITUTES["etcd"],
            "RABBITMQ_NOFILE": str(files_limit()),
        }
    )
    try:
        _timed("compose up, four workers, all healthy", lambda: installation.up(4))
        installation.cli("stock", "receive", "MAIN", "CUP-BLUE", "1000000", "--delivery", "truck-1")
        _timed(f"submit {orders} orders", lambda: installation.submit("A", orders))
        _timed("until all are finished", lambda: installation.await_finished(orders))
        _timed("scale to two workers", lambda: installation.up(2))
        _timed(f"submit {orders} more", lambda: installation.submit("B", orders))
        _timed("until all are finished", lambda: installation.await_finished(2 * orders))
        print("stages:", dict(installation.stages()))
        print(
            installation.cli("broker", "check"),
            installation.cli("reconcile"),
            installation.cli("doctor", "--verify-all"),
            sep="\n",
            flush=True,
        )
        _timed("compose stop", lambda: installation.compose("stop", "--timeout", "60"))
        codes = installation.exit_codes()
        print("exit codes:", codes, flush=True)
        if any(codes.values()):
            raise SystemExit(f"containers: some containers exited with an error: {codes}")
    finally:
        installation.down()


def _tests(environment: Mapping[str, str], python: str, tests: list[str]) -> int:
    test_environment = {
        **environment,
        "ORDERWRIGHT_TEST_SERVERS": "containers",
        "ORDERWRIGHT_TEST_POSTGRES_IMAGE": images.SUBSTITUTES["postgres"],
        "ORDERWRIGHT_TEST_RABBITMQ_IMAGE": images.SUBSTITUTES["rabbitmq"],
        "TESTCONTAINERS_CONNECTION_MODE": "docker_host",
    }
    return subprocess.run(
        [python, "-m", "pytest", "-q", "-n", "0", *tests], cwd=ROOT, env=test_environment, check=False
    ).returncode


def _timed(label: str, action: Callable[[], object]) -> None:
    started = time.monotonic()
    action()
    print(f"{time.monotonic() - started:7.1f} s  {label}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
