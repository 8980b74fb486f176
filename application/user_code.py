"""Import a user-written class or function, such as a custom business rule, from its `module:name` path."""

import sys
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

from orderwright.application.diagnostics.log_policy import shop_packages
from orderwright.application.user_calls.django_support import set_up_django


def import_object(path: str) -> Any:  # noqa: ANN401 - a class or function
    """Import `module:name` from the installed packages or the working directory."""
    if path.partition(":")[0] not in sys.modules and (directory := str(Path.cwd())) not in sys.path:
        sys.path.append(directory)  # last, so that it cannot shadow an installed package
    shop_packages.add(path.partition(":")[0].partition(".")[0])
    set_up_django()
    return resolve_name(path)
