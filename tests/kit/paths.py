"""Locations in the repository."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
GOLDEN_EVENTS = ROOT / "tests/kit/golden_events.json"
