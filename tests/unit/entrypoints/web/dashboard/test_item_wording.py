"""Needs-attention items of every kind reach staff without commands, flags, codes or keys."""

import ast
import re

import pytest

from orderwright.application.back_office.attention.source import AttentionItem
from orderwright.domain.process.core.attention_item import Action, ActionName, Kind
from orderwright.entrypoints.web.dashboard.item_wording import for_staff
from tests.kit.paths import ROOT

MACHINERY = re.compile(r"`|orderwright |--[a-z]|\w_\w|\(s\)|dead letter|\bworker|connector|gateway")
SOURCES = [
    *ROOT.glob("domain/process/*/attention.py"),
    *ROOT.glob("domain/process/attention/*.py"),
    *(ROOT / f"domain/process/payments/{name}.py" for name in ("money_owed", "refund_attention", "fraud_alerts")),
    ROOT / "domain/process/returns/compensation_advice.py",
    ROOT / "domain/process/shipping/goods_checks.py",
    ROOT / "domain/process/shipping/parcel_notices.py",
    ROOT / "domain/process/payments/shop_advice.py",
    ROOT / "application/connectors/shops/legacy_reads.py",
    *ROOT.glob("application/back_office/attention/sources/*.py"),
    *(
        ROOT / f"application/connectors/shops/{name}.py"
        for name in ("details", "lines", "orders", "refunds", "shipments")
    ),
]
"""The modules that write the sentences of items."""


def sentences(node):
    """Yield the string literals with several words, except docstrings. A value in an f-string becomes 1."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(part.value if isinstance(part, ast.Constant) else "1" for part in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from sentences(child)


def test_no_sentence_of_any_kind_of_item_shows_machinery():
    sources = [path.read_text(encoding="utf-8") for path in SOURCES]
    assert [kind for kind in Kind if not any(f"Kind.{kind.name}" in source for source in sources)] == []
    written = [text for source in sources for text in sentences(ast.parse(source)) if " " in text]
    assert len(written) > 200
    assert [text for text in written if MACHINERY.search(text)] == ["ordered 1, 1 unit(s), 1"]  # a dry run's report


@pytest.mark.parametrize(
    ("kind", "action", "shown"),
    [
        (Kind.STALLED, ActionName.RUN_DOCTOR, "Orderwright has stopped assigning stock to orders"),
        (Kind.BREAKER, ActionName.SHOW_BREAKER, "Requests to the warehouse north are paused or limited"),
        (
            Kind.BREAKER,
            ActionName.END_BREAKER_OVERRIDE,
            "Requests to the warehouse north are paused or allowed manually",
        ),
    ],
)
def test_a_system_fault_is_shown_without_its_diagnosis(kind, action, shown):
    diagnosis = {"problem": "HTTP 503", "action": "Check the breaker.", "command": "orderwright doctor"}
    item = for_staff(
        AttentionItem(kind=kind, key="warehouse:north", actions=(Action(action),), since=None, **diagnosis)
    )
    assert (item.problem, "administrator" in item.action) == (shown, True)
