"""Check that no worker lacks a custom step or business rule, and that all use the same code and the current settings.

Each worker stores a description of the code that it has loaded, by the names that the database records
(`engine/required_code.py`). The description also has the steps that the worker runs, and the fingerprints of its
settings, which show whether it needs a restart.
"""

import hashlib
import inspect
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

from orderwright.application.back_office.custom_steps.definition import CustomStep, load_steps, planned
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.engine.required_code import SETTINGS_FILE, lacking, remedy
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.application.pipeline.settings.fingerprints import SettingFingerprints
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.user_code import import_object
from orderwright.domain.process.core.jobs import Step

CHECK = "steps and rules"
SETTINGS_CHECK = "running settings"
MAX_LISTED = 5
_SETTING = "setting "  # the prefix of a fingerprint's key in a description
_STEPS = "runs steps"

Workers = Sequence[tuple[str, Mapping[str, str]]]
"""The name and the description of each running worker."""


def describe(settings: Settings) -> dict[str, str]:
    """Describe this process's steps, rules and file by name. Call it at startup, before the files can change."""
    rules = {"hold_rule": settings.hold_rule, "warehouse_rule": settings.warehouse_rule}
    described = {name: f"{path} ({_checksum(_source(import_object(path)))})" for name, path in rules.items() if path}
    if settings.file:
        described[SETTINGS_FILE] = str(settings.file).encode(errors="replace").decode()  # storable as text
    steps = load_steps(settings.custom_steps)
    return described | {f"step:{name}": _step_checksum(step) for name, step in steps.items()}


def reporter(
    code: dict[str, str],
    steps: Collection[Step],
    fingerprints: SettingFingerprints,
    save: Callable[[LeaseOwner, dict[str, str]], None],
) -> Callable[[LeaseOwner], None]:
    """Return a function that stores a worker's description if its lease or one of its secrets has changed."""
    constant = code | {_STEPS: " ".join(sorted(steps))}
    saved = None

    def report(owner: LeaseOwner) -> None:
        nonlocal saved
        described = constant | {_SETTING + name: value for name, value in fingerprints.current().items()}
        if (owner, described) != saved:
            save(owner, described)
            saved = owner, described

    return report


def examine_settings(workers: Workers, own: SettingFingerprints) -> Iterator[Finding]:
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


def examine(workers: Workers, recorded: Collection[str]) -> Iterator[Finding]:
    """Compare the running workers with the recorded names, and with each other. Yields nothing without a name."""
    if incomplete := _workers_by_lacking_name(workers, recorded):
        why = f"workers take no order past a rule, step or file that they lack: {_list_lacking(incomplete)}"
        yield Finding.fail(CHECK, why, fix=remedy(incomplete))
    elif differences := list(_differences(workers)):
        fix = "give every worker the same settings and modules, and restart it; then check the recent orders"
        yield Finding.warn(CHECK, f"the workers differ: {'; '.join(differences)}", fix=fix)
    elif code := [name for name in recorded if name != SETTINGS_FILE]:
        yield Finding.ok(CHECK, f"no running worker lacks a rule or step of the shop: {', '.join(code)}")


def blocked_steps(workers: Workers, recorded: Collection[str]) -> dict[Step, list[str]]:
    """Return the steps that every running worker withholds, each with the names that the most complete one lacks."""
    blocked = {}
    for step in Step:
        runners = [described for _, described in workers if step in _steps(described)]
        names = min((lacking(recorded, own=described, steps=[step]) for described in runners), key=len, default=None)
        if names:
            blocked[step] = names
    return blocked


def workers_by_name(workers: Workers) -> dict[str, list[str]]:
    """Return the workers that have each rule or step."""
    found = defaultdict(list)
    for worker, described in workers:
        for name in _code(described):
            found[name].append(worker)
    return dict(found)


def _code(described: Mapping[str, str]) -> dict[str, str]:
    """Return the rules and steps of a stored description."""
    return {key: value for key, value in described.items() if key != _STEPS and not key.startswith(_SETTING)}


def _steps(described: Mapping[str, str]) -> Sequence[str]:
    return described.get(_STEPS, "").split() or list(Step)


def _workers_by_lacking_name(workers: Workers, recorded: Collection[str]) -> dict[str, list[str]]:
    found = defaultdict(list)
    for worker, described in workers:
        for name in lacking(recorded, own=_code(described), steps=_steps(described)):
            found[name].append(worker)
    return dict(sorted(found.items()))


def _list_lacking(incomplete: Mapping[str, Sequence[str]]) -> str:
    return "; ".join(f"{name} is missing on {_list_names(workers)}" for name, workers in incomplete.items())


def _differences(workers: Workers) -> Iterator[str]:
    """Describe each rule or step of which the workers have several versions."""
    versions: defaultdict[str, dict[str, list[str]]] = defaultdict(dict)
    for worker, described in workers:
        for name, version in _code(described).items():
            versions[name].setdefault(version, []).append(worker)
    for name, workers_by_version in sorted(versions.items()):
        if len(workers_by_version) > 1 and name != SETTINGS_FILE:  # each host may have its own path
            variants = (f"{version} on {_list_names(names)}" for version, names in workers_by_version.items())
            yield f"{name} is {', but '.join(variants)}"


def _step_checksum(step: CustomStep) -> str:
    sources = map(_source, (step.when, step.run, step.undo))
    return _checksum(repr(planned(step)), *sources)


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
