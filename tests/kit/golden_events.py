"""Read the stored example of each event type."""

import json
from typing import Any

from tests.kit.paths import GOLDEN_EVENTS


def golden() -> dict[str, Any]:
    return dict(json.loads(GOLDEN_EVENTS.read_text(encoding="utf-8")))
