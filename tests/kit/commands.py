"""Find every command of the product, so that a test cannot miss a new one."""

import inspect
import re
from importlib import import_module
from pathlib import Path

import orderwright
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.application.pipeline.commands.stock_command import StockBatchCommand, StockCommand


def all_commands():
    """Return the classes of the public and internal commands, without their base classes."""
    root = Path(orderwright.__file__).parent
    for layer in ("application", "entrypoints", "workers"):
        for path in (root / layer).rglob("*.py"):
            if re.search(r"^class \w+\(", path.read_text(encoding="utf-8"), re.MULTILINE):
                import_module(".".join(["orderwright", *path.relative_to(root).with_suffix("").parts]))
    kinds = [OrderCommand, StockCommand, StockBatchCommand]
    for kind in kinds:
        kinds += kind.__subclasses__()
    own = [kind for kind in dict.fromkeys(kinds) if kind.__module__.startswith("orderwright.")]
    concrete = [kind for kind in own if not inspect.isabstract(kind)]
    return [kind for kind in concrete if hasattr(kind, "operation") or issubclass(kind, StockBatchCommand)]
