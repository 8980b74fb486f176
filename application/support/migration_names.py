"""Summarize a list of database migration names for error messages and health check output."""

from collections.abc import Sequence

MAX_LISTED = 3


def summarize_migrations(pending: Sequence[str]) -> str:
    """List the names, or give the count and range if there are many."""
    return (
        ", ".join(pending)
        if len(pending) <= MAX_LISTED
        else f"{len(pending)} migrations, from {pending[0]} to {pending[-1]}"
    )
