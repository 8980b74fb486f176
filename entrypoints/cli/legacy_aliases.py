"""Aliases for renamed commands, options and option values. The old names still work, but `--help` omits them."""

ALIASES = {
    # Commands. An exact match takes precedence, so `settings watch` is not affected.
    "bounced": "refund-failed",
    "conclude": "resolve",
    "forget": "erase",
    "keeper": "dlq-consumer",
    "seal": "encrypt",
    "watch": "alerts",
    "work": "jobs",
    # Options, without the leading dashes.
    "article": "sku",
    "at-least": "min-position",
    "patience": "timeout",
    "taken": "captured",
    # Values of `web --serve`.
    "hooks": "webhooks",
    "pages": "dashboard",
}


def canonical_name(name: str) -> str:
    """Return the current name for an alias, and any other name unchanged.

    The parser applies this to command names, option names and choices, not to free-form values such as IDs.
    """
    return ALIASES.get(name, name)
