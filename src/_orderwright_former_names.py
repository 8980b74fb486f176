"""An import hook that provides the first release's top-level packages if nothing else has their names.

A `.pth` file imports this module whenever Python starts, so it loads nothing until a former name is requested. An entry
in `sys.path` would be simpler, but it would take precedence over later entries and over editable installs.
"""

import sys

TYPE_CHECKING = False  # avoids the cost of importing `typing`

if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec


class FormerNameFinder:
    """Finds the aliases in `orderwright/former_names` after every other finder has failed."""

    def find_spec(self, name: str, path: "Sequence[str] | None" = None, target: object = None) -> "ModuleSpec | None":
        parts = name.split(".")
        if parts[0] not in {"domain", "infrastructure", "workers"}:
            return None
        # We add nothing to a regular package. A namespace package can be any directory, even one without Python code.
        if getattr(sys.modules.get(parts[0]), "__file__", None):
            return None
        later_finders = sys.meta_path[sys.meta_path.index(self) + 1 :]
        if any(finder.find_spec(name, path) for finder in later_finders if hasattr(finder, "find_spec")):
            return None

        from importlib.machinery import PathFinder

        import orderwright

        return PathFinder.find_spec(name, ["/".join([orderwright.__path__[0], "former_names", *parts[:-1]])])


sys.meta_path.append(FormerNameFinder())
