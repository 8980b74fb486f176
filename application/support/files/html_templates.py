"""Create Jinja environments that escape HTML and make control characters visible."""

import re

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

_CONTROL_CHARACTERS = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]")


def _finalize(value: object) -> object:
    """Render None as "", and control and bidirectional characters as escapes so that they cannot disguise text."""
    if value is None:
        return ""
    if isinstance(value, str) and not (isinstance(value, Markup) or value.isprintable()):
        return _CONTROL_CHARACTERS.sub(lambda match: f"\\u{ord(match[0]):04x}", value)
    return value


def html_environment(package: str) -> Environment:
    """Return a new environment for the package's `templates` folder."""
    return Environment(
        loader=PackageLoader(package),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_finalize,
        trim_blocks=True,
        lstrip_blocks=True,
    )
