"""Check that all workers run the same custom steps and business rules.

The worker that checks an order's risk also plans its steps and applies the hold rule. If that worker lacks an approval
step, the order ships without approval. Each worker therefore stores a description of the code that it has loaded.
"""

import hashlib
import inspect
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from orderwright.application.custom_steps.definition import CustomStep, load_steps, planned
from orderwright.application.doctor.findings import Finding
from orderwright.application.settings.startup_settings import Settings
from orderwright.application.user_code import import_object

CHECK = "steps and rules"
MAX_LISTED = 5


def describe(settings: Settings) -> dict[str, str]:
    """Describe this process's steps and rules by setting name. Call it at startup, before the files can change."""
    rules = {"hold_rule": settings.hold_rule, "warehouse_rule": settings.warehouse_rule}
    described = {name: f"{path} ({_checksum(_source(import_object(path)))})" for name, path in rules.items() if path}
    if steps := load_steps(settings.custom_steps):
        described["custom_steps"] = ", ".join(map(_describe_step, steps.values()))
    return described


def examine(workers: Sequence[tuple[str, Mapping[str, str]]]) -> Iterator[Finding]:
    """Compare the running workers, given as names and descriptions. Yields nothing if none has steps or rules."""
    settings = sorted({setting for _, described in workers for setting in described})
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
