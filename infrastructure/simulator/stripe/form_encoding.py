"""Decode Stripe's form encoding, which uses brackets for nested values.

`metadata[order]=7&expand[]=latest_charge` becomes `{"metadata": {"order": "7"}, "expand": ["latest_charge"]}`.
"""

import re
from typing import Any
from urllib.parse import parse_qsl

_BRACKETED_KEY = re.compile(r"\[([^\]]*)\]")


def decode(text: str) -> dict[str, Any]:
    form: dict[str, Any] = {}
    for name, value in parse_qsl(text, keep_blank_values=True):
        _set_nested(form, [name.partition("[")[0], *_BRACKETED_KEY.findall(name)], value)
    return {name: _convert_lists(value) for name, value in form.items()}


def _set_nested(form: dict[str, Any], path: list[str], value: str) -> None:
    *outer, last = path
    for name in outer:
        inner = form.setdefault(name or str(len(form)), {})
        form = inner if isinstance(inner, dict) else {}
    form[last or str(len(form))] = value


def _convert_lists(value: Any) -> Any:  # noqa: ANN401 - arbitrarily nested values
    if not isinstance(value, dict):
        return value
    inner = {name: _convert_lists(child) for name, child in value.items()}
    return list(inner.values()) if inner and all(map(str.isdigit, inner)) else inner
