"""Run a command as staff do who mean to repeat it, and count how often generated histories must do so."""

from collections import Counter
from uuid import uuid4

from orderwright import CommandRefused

REPETITIONS = Counter[str]()
"""The refused repetitions in this process, by command. Dry runs do not count."""


def execute_again_if_asked(handler, command, **options):
    """Answer a refused repetition with a new key. Unlike `confirm`, a key overrides no other doubt."""
    try:
        return handler.execute(command, **options)
    except CommandRefused as refusal:
        if refusal.code != "confirmation_required" or options.get("key"):
            raise
    result = handler.execute(command, **options | {"key": uuid4().hex})
    if not options.get("dry_run"):
        REPETITIONS[type(command).__name__] += 1
    return result


def describe_repetitions(counts):
    names = "".join(f", {name} {count}" for name, count in counts.most_common())
    return f"Repetitions that needed confirmation: {counts.total()} in all{names}"
