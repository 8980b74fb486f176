"""Avoid imports that a process does not need, such as the unused exports of a package."""

import sys
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module

ROOT = "orderwright."


def loader(package: str, exports: Mapping[str, Sequence[str]], **aliases: str) -> Callable[[str], object]:
    """Build a module-level `__getattr__` for a package.

    `exports` maps modules to the names they provide. `aliases` maps a name to a whole `module` or to `module:name`.
    """
    locations = {name: (source, name) for source, names in exports.items() for name in names}
    locations |= {
        name: (source, attribute)
        for name, (source, _, attribute) in ((name, path.partition(":")) for name, path in aliases.items())
    }

    def get(name: str) -> object:
        if name not in locations:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        source, attribute = locations[name]
        module = import_module(ROOT + source)
        return getattr(module, attribute) if attribute else module

    return get


def import_without(module: str, *, optional: str) -> None:
    """Import a module as if its optional dependency were not installed. Other modules can still import that later."""
    if optional in sys.modules:
        import_module(module)
        return
    sys.modules[optional] = None  # type: ignore[assignment]  # makes the import raise ImportError
    try:
        import_module(module)
    finally:
        del sys.modules[optional]
