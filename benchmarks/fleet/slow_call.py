"""The slow call that the workers of both systems make, and the file in which they record it."""

import json
import os
import time
from pathlib import Path
from typing import NamedTuple

FAST_PREFIX = "FAST-"
"""The call for an order with this prefix returns at once."""


class Call(NamedTuple):
    """A finished call. The times are Unix times."""

    order_id: str
    pid: int
    started: float
    ended: float


def call_service(order_id: str) -> None:
    started = time.time()
    time.sleep(0 if order_id.startswith(FAST_PREFIX) else float(os.environ["CALL_S"]))
    call = Call(order_id, os.getpid(), started, time.time())
    with Path(os.environ["CALLS_FILE"]).open("a", encoding="utf-8") as file:
        file.write(json.dumps(call) + "\n")


def read_calls(path: Path) -> list[Call]:
    *lines, _incomplete = path.read_text(encoding="utf-8").split("\n")
    return [Call(*json.loads(line)) for line in lines]
