"""The fork server of an earlier release. Its arguments are the release's import path and the package of its CLI."""

import runpy
import sys
from importlib import import_module
from pathlib import Path
from pkgutil import walk_packages

from tests.kit.fork_server import serve

PRELOADED = {
    "workers": ("workers.cli", "workers.bootstrap"),
    "orderwright": (
        *("orderwright.workers.cli", "orderwright.workers.bootstrap"),  # before 0.2.0
        *("orderwright.entrypoints.cli", "orderwright.entrypoints.bootstrap"),
    ),
}


def preload(path: Path, package: str) -> None:
    assert package not in sys.modules, "the current product is already imported"
    sys.path[0] = str(path)
    for name in PRELOADED[package]:
        folder = path.joinpath(*name.split("."))
        if folder.is_dir():
            for module in walk_packages([str(folder)], f"{name}."):
                import_module(module.name)
    assert Path(sys.modules[package].__file__).is_relative_to(path), "imported another release"


if __name__ == "__main__":
    path, package = sys.argv[1:]
    serve(lambda: preload(Path(path), package), lambda: runpy.run_module(package, run_name="__main__"))
