"""Format migration names for messages."""

from collections.abc import Sequence

FEW = 3


def summarize_migrations(pending: Sequence[str]) -> str:
    """List the names, or give the count and range if there are many."""
    return (
        ", ".join(pending) if len(pending) <= FEW else f"{len(pending)} migrations, from {pending[0]} to {pending[-1]}"
    )
