"""Compare the JSON output of two releases."""

from typing import Any


def key_paths(value: Any, path: str = "") -> set[str]:
    """Return the path of every key, such as `.lines.sku`."""
    if isinstance(value, dict):
        return {found for key, item in value.items() for found in (f"{path}.{key}", *key_paths(item, f"{path}.{key}"))}
    return {found for item in value for found in key_paths(item, path)} if isinstance(value, list) else set()


def differences(before: Any, after: Any, path: str = "") -> list[str]:
    """List the values that are missing or changed. Added fields are allowed."""
    if isinstance(before, dict) and isinstance(after, dict):
        return [
            difference
            for name, value in before.items()
            for difference in differences(value, after.get(name, "nothing"), f"{path}.{name}")
        ]
    if isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        return [
            difference for n, value in enumerate(before) for difference in differences(value, after[n], f"{path}[{n}]")
        ]
    return [] if before == after else [f"{path} was {before!r} and is {after!r}"]
