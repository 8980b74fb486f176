"""A Compose installation in its own clone, which is operated with the manual's commands."""

import json
import re
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from tools.containers.engine import shell, wait_until
from tools.containers.images import ROOT, wheels

PAGES = ("docker-compose.md", "container-backup.md", "container-upgrade.md")
MANUAL = "\n".join((ROOT / "docs/operations" / page).read_text(encoding="utf-8") for page in PAGES)


@dataclass(frozen=True)
class Layout:
    """One of the two Compose files. `name` ends the manual's headings, and `cli` and `owner` are services."""

    name: str
    directory: str
    cli: str
    owner: str


ONE_PROCESS = Layout("one process", "deploy/one-process", cli="orderwright", owner="orderwright")
SEPARATE = Layout("separate processes", ".", cli="cli", owner="migrate")


def blocks(heading: str) -> list[str]:
    """Return the console blocks under a heading of the manual, without their prompts."""
    section = MANUAL.split(f"# {heading}\n")[1].partition("\n#")[0]
    return [re.sub(r"(?m)^[$>] ", "", block) for block in re.findall(r"(?s)```console\n(.*?)```", section)]


def order(order_id: str) -> str:
    """Return the sample order as JSON, with this ID for both the order and its customer."""
    sample = json.loads((ROOT / "deploy/compose/orders.jsonl").read_text(encoding="utf-8"))
    return json.dumps(sample | {"order_id": order_id, "customer_id": order_id})


class Installation:
    """One Compose project."""

    def __init__(self, layout: Layout, *, cache: Path, commit: str) -> None:
        self.layout = layout
        self._cache = cache
        self._clone = Path(tempfile.mkdtemp(dir=Path.home())) / "shop"
        self.directory = self._clone / layout.directory
        shell('git clone --shared --no-checkout "$1" "$2"', ROOT, self._clone)
        shell("docker image ls --quiet orderwright | xargs -r docker image rm --force --no-prune")
        self.check_out(commit)

    def check_out(self, commit: str) -> None:
        """Switch the clone to a commit of this repository."""
        script = 'git checkout "$(git -C "$1" rev-parse "$2")"; rm -rf build; mkdir build; cp -r "$3" build/wheels'
        shell(script, ROOT, commit, wheels(self._cache, commit), cwd=self._clone)

    def run(self, script: str, *, stdin: str = "") -> CompletedProcess[str]:
        """Print and run commands beside the Compose file. They already run as root, so `sudo` need not exist."""
        print(time.strftime("%X"), script.strip())
        return shell(f'sudo() {{ "$@"; }}\n{script}', cwd=self.directory, stdin=stdin)

    def cli(self, arguments: str, *, stdin: str = "") -> str:
        """Run an operator's command, and return its output."""
        return self.run(f"docker compose run --rm -T {self.layout.cli} {arguments}", stdin=stdin).stdout

    def stages(self) -> dict[str, str]:
        """Return each order's stage."""
        return {row["order_id"]: row["stage"] for row in json.loads(self.cli("orders list --json"))}

    def await_closed(self, order_id: str) -> None:
        """Wait until the workers have completed an order."""
        wait_until(lambda: self.stages().get(order_id) == "closed", f"{order_id} is closed")

    def fulfill(self, order_id: str) -> None:
        """Submit an order, and wait until it is closed."""
        self.cli("submit -", stdin=order(order_id))
        self.await_closed(order_id)

    def containers(self) -> list[dict[str, Any]]:
        """Return Docker's description of each container, including the stopped ones."""
        return list(json.loads(shell("docker inspect $(docker compose ps --all --quiet)", cwd=self.directory).stdout))
