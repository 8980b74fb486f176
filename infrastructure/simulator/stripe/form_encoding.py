"""Forms with brackets: `metadata[order]=7&expand[]=latest_charge` is `{"metadata": {"order": "7"}, "expand": ["latest_charge"]}`."""

import re
from typing import Any
from urllib.parse import parse_qsl

_INNER = re.compile(r"\[([^\]]*)\]")


def decode(text: str) -> dict[str, Any]:
    form: dict[str, Any] = {}
    for name, value in parse_qsl(text, keep_blank_values=True):
        _put(form, [name.partition("[")[0], *_INNER.findall(name)], value)
    return {name: _with_lists(value) for name, value in form.items()}


def _put(form: dict[str, Any], path: list[str], value: str) -> None:
    *outer, last = path
    for name in outer:
        inner = form.setdefault(name or str(len(form)), {})
        form = inner if isinstance(inner, dict) else {}
    form[last or str(len(form))] = value


def _with_lists(value: Any) -> Any:  # noqa: ANN401 - as deep as the form
    if not isinstance(value, dict):
        return value
    inner = {name: _with_lists(each) for name, each in value.items()}
    return list(inner.values()) if inner and all(map(str.isdigit, inner)) else inner
