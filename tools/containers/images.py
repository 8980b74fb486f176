"""Build container images without a registry: a debootstrap base, and substitutes tagged like the official images.

The substitutes implement only what Compose and testcontainers use. Tests with them verify this project's files and
programs, not the official images.
"""

import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
BASE = "orderwright-test/debian:12"
SUBSTITUTES = {
    "python": "python:3.11-slim",
    "postgres": "postgres:15",
    "rabbitmq": "rabbitmq:3.10",
    "etcd": "orderwright-etcd",  # not a substitute: Compose builds the same image
}
BUILD_TIMEOUT_S = 1200


def mirror() -> str:
    """Return the URL of the Debian mirror that this machine uses."""
    sources = [Path("/etc/apt/sources.list"), *sorted(Path("/etc/apt/sources.list.d").glob("*"))]
    for source in (source for source in sources if source.is_file()):
        match = re.search(
            r"^(?:URIs:|deb(?: \[.*?\])?) *(https?://\S+/debian/?)(?:\s|$)", source.read_text(), re.MULTILINE
        )
        if match:
            return match[1]
    raise SystemExit("containers: no Debian mirror is configured in /etc/apt")


def build_base(directory: Path, environment: Mapping[str, str]) -> None:
    """Build a minimal Debian base image."""
    root = directory / "root"
    if not (root / "etc" / "debian_version").exists():
        _run(["debootstrap", "--variant=minbase", "bookworm", str(root), mirror()], environment)
    for unneeded in (
        "var/cache/apt/archives",
        "var/lib/apt/lists",
        "usr/share/doc",
        "usr/share/locale",
        "usr/share/man",
    ):
        shutil.rmtree(root / unneeded, ignore_errors=True)
    for required in ("var/cache/apt/archives/partial", "var/lib/apt/lists/partial"):
        (root / required).mkdir(parents=True)
    with subprocess.Popen(["tar", "-C", str(root), "-c", "."], stdout=subprocess.PIPE) as tar:
        subprocess.run(
            ["docker", "import", "-", BASE],
            stdin=tar.stdout,
            env=environment,
            check=True,
            timeout=BUILD_TIMEOUT_S,
            stdout=subprocess.DEVNULL,
        )


def build_substitutes(environment: Mapping[str, str]) -> None:
    """Build the third-party images that the Dockerfile, Compose and the tests refer to."""
    for name, tag in SUBSTITUTES.items():
        _run(
            [
                "docker",
                "build",
                "-q",
                "--network",
                "host",
                "--build-arg",
                f"BASE={BASE}",
                "-t",
                tag,
                str(ROOT / "deploy" / "compose" / name if name == "etcd" else HERE / "images" / name),
            ],
            environment,
        )


def fetch_wheels(python: str, environment: Mapping[str, str]) -> None:
    """Download the image's wheels from pip's configured index, because the build has no network access."""
    lock = ROOT / "requirements" / "image.lock"
    command = [python, "-m", "pip", "download", "-q", "--require-hashes", "--no-deps", "--only-binary", ":all:"]
    _run([*command, "-r", str(lock), "-d", str(ROOT / "build" / "wheels")], environment)


def build_orderwright(environment: Mapping[str, str]) -> None:
    """Build the Orderwright image without network access."""
    revision = subprocess.run(
        ["git", "rev-parse", "--short", "HEAD"], cwd=ROOT, capture_output=True, text=True, check=False
    ).stdout.strip()
    command = ["docker", "build", "-q", "--network", "none", "--build-arg", "PIP_NO_INDEX=1"]
    _run([*command, "--build-arg", f"REVISION={revision or 'unknown'}", "-t", "orderwright", str(ROOT)], environment)


def sizes(environment: Mapping[str, str]) -> str:
    """Return a listing of all images and their sizes."""
    command = ["docker", "images", "--format", "{{.Size}}\t{{.Repository}}:{{.Tag}}"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=True, timeout=60).stdout


def _run(command: list[str], environment: Mapping[str, str]) -> None:
    result = subprocess.run(
        command,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=BUILD_TIMEOUT_S,
        check=False,
    )
    if result.returncode:
        raise SystemExit(f"containers: {' '.join(command[:3])} failed:\n{(result.stdout + result.stderr)[-3000:]}")
