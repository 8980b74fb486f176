"""Translate the URL paths and parameter names of earlier releases to the current ones.

The server handles a request for an old URL as if the client had used the current URL. It sends no redirect, because
webhook senders do not follow redirects.
"""

from werkzeug.datastructures import ImmutableMultiDict, MultiDict

PATH_PREFIXES = {
    "/hooks": "/webhooks",
    "/letters": "/dead-letters",
    "/letter": "/dead-letter",
    "/conclude": "/resolve",
    "/people": "/users",
    "/static/pages.css": "/static/dashboard.css",
    "/static/pages.js": "/static/dashboard.js",
}
PARAMETERS = {
    "article": "sku",
    "begins": "id_prefix",
    "fate": "outcome",
    "how": "resolution",
    "open": "reveal",
    "taken": "captured",
    "verb": "operation",
    "wanted": "next",
    "what": "scope",
}


def current_path(path: str) -> str:
    """Replace a legacy path prefix. Only whole segments match."""
    for old, new in PATH_PREFIXES.items():
        if path == old or path.startswith(f"{old}/"):
            return new + path.removeprefix(old)
    return path


def current_parameters(values: "MultiDict[str, str]") -> "ImmutableMultiDict[str, str]":
    """Rename legacy query parameters or form fields. If both names are present, the legacy one takes precedence.

    A script that fills in a current form by its legacy field names therefore overrides the form's defaults.
    """
    renamed = MultiDict(values)
    for old, new in PARAMETERS.items():
        if old in renamed:
            renamed.setlist(new, renamed.poplist(old))
    return ImmutableMultiDict(renamed)
