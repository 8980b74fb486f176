"""Change a live setting during every fault, and check that each acknowledged change is recorded exactly once."""

import json
from collections import Counter
from subprocess import TimeoutExpired

from tests.kit.deployment.deployment import Deployment
from tests.kit.fork_server import Child

TIMEOUT_S = 60.0


class SettingChanges:
    """Setting changes made and verified through the CLI."""

    def __init__(self, shop: Deployment) -> None:
        self._shop = shop
        self._commands: dict[str, Child] = {}

    def make(self, number: int) -> None:
        """Start a change without waiting for it."""
        reason = f"drill {number}"
        command = ("settings", "set", f"batch={150 + number}", "--reason", reason)
        self._commands[reason] = self._shop.command_line.start(*command, log="settings.log")

    def acknowledged(self) -> set[str]:
        return {reason for reason, process in self._commands.items() if _exit_code(process) == 0}

    def recorded(self) -> Counter[str]:
        """Count the entries of the settings history by reason."""
        output = self._shop.command_line.read("settings", "history", "--limit", "1000", "--output", "jsonl")
        rows = [json.loads(line) for line in output.splitlines() if line.startswith('{"version"')]
        return Counter(row["why"] for row in rows)

    def verify(self) -> tuple[bool, str]:
        """Return (passed, summary). The check passes if no change was lost or duplicated."""
        acknowledged, recorded = self.acknowledged(), self.recorded()
        lost = acknowledged - recorded.keys()
        duplicates = [reason for reason, count in recorded.items() if count > 1]
        counts = f"{len(self._commands)} requested, {len(acknowledged)} acknowledged, {len(recorded)} in the history"
        return not lost and not duplicates, f"setting changes: {counts}, {len(lost)} lost, {len(duplicates)} duplicated"


def _exit_code(process: Child) -> int:
    try:
        return process.wait(TIMEOUT_S)
    except TimeoutExpired:
        process.kill()
        return process.wait(TIMEOUT_S)
