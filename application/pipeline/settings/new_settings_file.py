"""Write the settings file of a new installation, with each secret in a file of its own."""

import json
import os
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from textwrap import wrap
from typing import Any

from orderwright.application.pipeline.settings.loader import is_secret, load
from orderwright.application.pipeline.settings.startup_settings import Settings

_HEADER = "# Orderwright's settings; see docs/reference/settings.md. Restart Orderwright after a change."


def write_settings(path: Path, values: Mapping[str, Any], *, group_id: int | None = None) -> list[Path]:
    """Create the settings file and, beside it, the secret files. Return their paths.

    Only the owner and the group `group_id` can read them. If one of them exists or anything else fails, the function
    removes the files that it has created.
    """
    files = {path.with_name(name): f"{value}\n" for name, value in values.items() if is_secret(name)}
    option_files: dict[str, dict[str, Path]] = {}
    for provider, options in values.get("providers", {}).items():
        for option, value in options.items():
            target = path.with_name(f"provider_{provider}_{option}")
            files[target] = f"{value}\n"
            option_files.setdefault(provider, {})[f"{option}_file"] = target
    files[path] = _render(path, {**values, "providers": option_files} if option_files else values)
    path.parent.mkdir(parents=True, exist_ok=True)
    with ExitStack() as undo:
        for target, text in files.items():
            descriptor = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            undo.callback(target.unlink)
            with os.fdopen(descriptor, "w", encoding="utf-8") as file:
                if group_id is not None:
                    os.fchown(descriptor, -1, group_id)
                    os.fchmod(descriptor, 0o640)
                file.write(text)
                file.flush()
                os.fsync(descriptor)
        load(environment={}, file=path)
        undo.pop_all()
    return list(files)


def _render(path: Path, values: Mapping[str, Any]) -> str:
    """Return the TOML text. It has no table headers, so that a setting can be appended at its end."""
    lines = [_HEADER]
    for name, field in Settings.model_fields.items():
        if name not in values:
            continue
        lines += ["", *wrap(field.description or name, 120, initial_indent="# ", subsequent_indent="# ")]
        if is_secret(name):
            lines += _assignments(f"{name}_file", path.with_name(name))
        else:
            lines += _assignments(name, values[name])
    return "\n".join(lines) + "\n"


def _assignments(key: str, value: object) -> list[str]:
    """Return the lines that assign a value, with dotted keys for a table."""
    if not isinstance(value, dict):
        return [f"{key} = {_inline(value)}"]
    lines = []
    for name, item in value.items():
        lines += _assignments(f"{key}.{name if name.isidentifier() else _inline(name)}", item)
    return lines


def _inline(value: object) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_inline, value))}]"
    if isinstance(value, dict):
        return f"{{{', '.join(f'{name} = {_inline(item)}' for name, item in value.items())}}}"
    return json.dumps(value if isinstance(value, bool | int | float) else str(value), ensure_ascii=False)
