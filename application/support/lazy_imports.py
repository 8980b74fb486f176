"""Packages that offer names and load each when somebody asks for it."""

from collections.abc import Callable, Mapping, Sequence
from importlib import import_module

ROOT = "orderwright."


def loader(package: str, homes: Mapping[str, Sequence[str]], **others: str) -> Callable[[str], object]:
    """The `__getattr__` of a package. `homes`: the modules of the names; `others`: whole modules, or `module:name` by another name."""
    places = {name: (home, name) for home, names in homes.items() for name in names}
    places |= {
        name: (home, own) for name, (home, _, own) in ((name, path.partition(":")) for name, path in others.items())
    }

    def get(name: str) -> object:
        if name not in places:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        home, own = places[name]
        module = import_module(ROOT + home)
        return getattr(module, own) if own else module

    return get
