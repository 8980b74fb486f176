"""Edit live (runtime-changeable) settings, validating each change and recording its author and reason.

If another operator saves a change first, the editor reapplies the edit to the new version of the settings. However, if
the caller specified which version to edit, the edit fails.

If the settings store does not confirm a write, the editor retries with the same request ID, so the edit is applied only
once.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

from orderwright.application.pipeline.ports.settings_store import Change, Revision, SettingsStore, StaleVersion, Value
from orderwright.domain.errors import CommandRefused, StoreUnavailable

MAX_ATTEMPTS = 5
PAGE = 200

Values = Mapping[str, Value]
Edit = Callable[[Values], Values]


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """A changed setting. Nested names use dots; None means unset."""

    name: str
    before: Value
    after: Value


def assign(values: Values, name: str, text: str) -> Values:
    """Return a copy with the dotted `name` set to `text`.

    The text is parsed as JSON if possible. Otherwise it is a string or, for `paused`, a comma-separated list.
    """
    value: Value = text
    with suppress(ValueError, RecursionError):
        value = json.loads(text)
    if name == "paused" and isinstance(value, str):
        value = [part.strip() for part in value.split(",") if part.strip()]
    changed: dict[str, Any] = deepcopy(dict(values))
    *path, last = name.split(".")
    parent = changed
    for part in path:
        parent = parent.setdefault(part, {})
        if not isinstance(parent, dict):
            raise CommandRefused(
                f"settings: {name}: {part} is a single setting and has no nested settings; check the name"
            )
    parent[last] = value
    return changed


def remove(values: Values, name: str) -> Values:
    """Return a copy without the dotted `name`. Raise `CommandRefused` if it is not set."""
    changed: dict[str, Any] = deepcopy(dict(values))
    *path, last = name.split(".")
    parent: Any = changed
    for part in path:
        parent = parent.get(part) if isinstance(parent, dict) else None
    if not isinstance(parent, dict) or last not in parent:
        raise CommandRefused(f"settings: {name}: this setting has no runtime override, so there is nothing to unset")
    del parent[last]
    return changed


def differences(before: Values, after: Values) -> list[Difference]:
    """Return the changed settings, sorted by name."""
    old, new = dict(_flatten(before)), dict(_flatten(after))
    return [
        Difference(name=name, before=old.get(name), after=new.get(name))
        for name in sorted({*old, *new})
        if old.get(name) != new.get(name)
    ]


class SettingsEditor:
    """Read and change live settings. `validate` returns the document to store or raises `CommandRefused`."""

    def __init__(self, store: SettingsStore, validate: Callable[[Values], Values]) -> None:
        self._store = store
        self._validate = validate

    def current(self) -> Revision:
        """Return the current revision."""
        return self._store.read()

    def at(self, version: int) -> Revision:
        """Return a revision; version 0 is the initial, empty one. Raise `CommandRefused` if it does not exist."""
        if version == 0:
            return Revision()
        changes = self._store.history(limit=1, before=version + 1)
        if not changes or changes[0].version != version:
            raise CommandRefused(f"there is no version {version} of the settings")
        return Revision(version=version, values=changes[0].values)

    def dry_run(self, edit: Edit) -> tuple[Revision, Values]:
        """Return the current revision and the values that the edit would store."""
        current = self._store.read()
        return current, self._validate(edit(current.values))

    def change(self, edit: Edit, *, who: str, why: str, expect: int | None = None) -> tuple[Revision, Revision]:
        """Apply the edit and return the revisions before and after. An edit that changes nothing is not stored.

        Raise `StaleVersion` if `expect` is not the current version.
        """
        for _ in range(MAX_ATTEMPTS):
            before, values = self.dry_run(edit)
            if expect is not None and before.version != expect:
                raise StaleVersion(expect, before.version)
            if values == before.values:
                return before, before
            try:
                return before, self._write(before.version, values, who, why)
            except StaleVersion:
                if expect is not None:
                    raise
        raise StoreUnavailable("could not save the settings because of concurrent changes; try again")

    def history(self, limit: int, before: int | None = None) -> Iterator[tuple[Change, list[Difference]]]:
        """Yield each change with its differences from the previous version, newest first."""
        remaining = limit
        while remaining > 0:
            page_size = min(PAGE, remaining)
            page = self._store.history(limit=page_size + 1, before=before)
            for change, earlier in zip(page[:page_size], [*page[1:], None], strict=False):
                yield change, differences(earlier.values if earlier else {}, change.values)
                remaining -= 1
                before = change.version
            if len(page) <= page_size:
                return

    def origins(self, current: Revision) -> dict[str, Change]:
        """Return the most recent change of each top-level setting that is set."""
        missing, last_changes = set(current.values), dict[str, Change]()
        for change, changed in self.history(current.version, current.version + 1):
            for name in {diff.name.partition(".")[0] for diff in changed} & missing:
                last_changes[name] = change
            missing -= set(last_changes)
            if not missing:
                break
        return last_changes

    def _write(self, expected: int, values: Values, who: str, why: str) -> Revision:
        request = uuid4().hex
        for _ in range(2):
            with suppress(StoreUnavailable):
                return self._store.change(expected, values, who=who, why=why, request=request)
        return self._store.change(expected, values, who=who, why=why, request=request)


def _flatten(values: Values, prefix: str = "") -> Iterator[tuple[str, Value]]:
    for name, value in values.items():
        if isinstance(value, dict):
            yield from _flatten(value, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", value


def format_differences(diffs: Sequence[Difference]) -> str:
    """Format differences as one line."""
    changes = (f"{diff.name}: {_format_value(diff.before)} -> {_format_value(diff.after)}" for diff in diffs)
    return "; ".join(changes) or "nothing"


def _format_value(value: Value) -> str:
    return "startup value" if value is None else json.dumps(value, ensure_ascii=False)
