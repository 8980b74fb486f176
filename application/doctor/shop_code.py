"""Check that all workers run the same custom steps and business rules, and use the current settings.

The worker that checks an order's risk also plans its steps and applies the hold rule. If that worker lacks an approval
step, the order ships without approval. Each worker therefore stores a description of the code that it has loaded.
The description also has the fingerprints of its settings, which show whether it needs a restart.
"""

import hashlib
import inspect
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence

from orderwright.application.custom_steps.definition import CustomStep, load_steps, planned
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.store import LeaseOwner
from orderwright.application.settings.fingerprints import SettingFingerprints
from orderwright.application.settings.startup_settings import Settings
from orderwright.application.user_code import import_object

CHECK = "steps and rules"
SETTINGS_CHECK = "running settings"
MAX_LISTED = 5
_SETTING = "setting "  # the prefix of a fingerprint's key in a description


def describe(settings: Settings) -> dict[str, str]:
    """Describe this process's steps and rules by setting name. Call it at startup, before the files can change."""
    rules = {"hold_rule": settings.hold_rule, "warehouse_rule": settings.warehouse_rule}
    described = {name: f"{path} ({_checksum(_source(import_object(path)))})" for name, path in rules.items() if path}
    if steps := load_steps(settings.custom_steps):
        described["custom_steps"] = ", ".join(map(_describe_step, steps.values()))
    return described


def reporter(
    settings: Settings, fingerprints: SettingFingerprints, save: Callable[[LeaseOwner, dict[str, str]], None]
) -> Callable[[LeaseOwner], None]:
    """Return a function that stores a worker's description if its lease or one of its secrets has changed."""
    code = describe(settings)
    saved = None

    def report(owner: LeaseOwner) -> None:
        nonlocal saved
        described = code | {_SETTING + name: value for name, value in fingerprints.current().items()}
        if (owner, described) != saved:
            save(owner, described)
            saved = owner, described

    return report


def examine_settings(workers: Sequence[tuple[str, Mapping[str, str]]], own: SettingFingerprints) -> Iterator[Finding]:
    """Compare the running workers with this process. Yields nothing if none has stored its fingerprints."""
    names_by_difference = defaultdict(list)
    for name, described in workers:
        stored = {key.removeprefix(_SETTING): value for key, value in described.items() if key.startswith(_SETTING)}
        if stored:
            names_by_difference[", ".join(own.differences(stored))].append(name)
    differences = [f"{settings} on {_list_names(names)}" for settings, names in names_by_difference.items() if settings]
    if differences:
        why = f"a running process has another value than this command: {'; '.join(differences)}"
        fix = "check that every host has the intended settings and secret files, and restart all Orderwright processes"
        yield Finding.warn(SETTINGS_CHECK, why, fix=fix)
    elif names_by_difference:
        yield Finding.ok(SETTINGS_CHECK, "the running workers use the shared settings and keys that this command has")


def examine(workers: Sequence[tuple[str, Mapping[str, str]]]) -> Iterator[Finding]:
    """Compare the running workers, given as names and descriptions. Yields nothing if none has steps or rules."""
    settings = sorted(
        {setting for _, described in workers for setting in described if not setting.startswith(_SETTING)}
    )
    differences = []
    for setting in settings:
        names_by_value = defaultdict(list)
        for name, described in workers:
            names_by_value[described.get(setting, "unset")].append(name)
        if len(names_by_value) > 1:
            variants = (f"{value} on {_list_names(names)}" for value, names in names_by_value.items())
            differences.append(f"{setting} is {', but '.join(variants)}")
    if differences:
        fix = (
            "give every worker the same settings and modules, and restart it; then check the recent orders, "
            "which may have missed a step or hold"
        )
        yield Finding.warn(CHECK, f"the workers differ: {'; '.join(differences)}", fix=fix)
    elif settings:
        yield Finding.ok(CHECK, "all running workers have the same custom steps and business rules")


def _describe_step(step: CustomStep) -> str:
    sources = map(_source, (step.when, step.run, step.undo))
    return f"{step.name} ({_checksum(repr(planned(step)), *sources)})"


def _source(function: object) -> str:
    """Return a function's source, or else its type. URLs are left out, because they can contain secrets."""
    try:
        return inspect.getsource(function) if inspect.isroutine(function) else type(function).__name__
    except (OSError, TypeError):
        return type(function).__name__


def _checksum(*texts: str) -> str:
    return f"checksum {hashlib.sha256(repr(texts).encode()).hexdigest()[:8]}"


def _list_names(names: Sequence[str]) -> str:
    more = f" and {len(names) - MAX_LISTED} more" if len(names) > MAX_LISTED else ""
    return ", ".join(names[:MAX_LISTED]) + more
