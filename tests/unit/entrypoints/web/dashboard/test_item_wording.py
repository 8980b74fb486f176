"""Needs-attention items of every kind reach staff without commands, flags, codes or keys."""

import ast
import re
from datetime import UTC
from unittest.mock import Mock

import pytest

from orderwright.application.attention.queries import AttentionItem
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.attention_item import Action, ActionName, Kind
from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from orderwright.entrypoints.web.dashboard.item_wording import for_staff, in_shop_words, protect_user_texts
from tests.kit.paths import ROOT

MACHINERY = re.compile(r"`|orderwright |--[a-z]|\w_\w|\(s\)|dead letter|\bworker|connector|gateway")
SOURCES = [
    *ROOT.glob("domain/process/*/attention.py"),
    *ROOT.glob("domain/process/attention/*.py"),
    *(ROOT / f"domain/process/payments/{name}.py" for name in ("money_owed", "fraud_alerts")),
    ROOT / "domain/process/returns/compensation_advice.py",
    ROOT / "domain/process/shipping/goods_checks.py",
    ROOT / "application/attention/queries.py",
    ROOT / "application/stock/overdue_deliveries.py",
    *(ROOT / f"application/shops/{name}.py" for name in ("details", "lines", "orders", "refunds", "shipments")),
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
    ("sentence", "shown"),
    [
        (
            "take out 1 x TEE L, 2 x TEE and 3 x my_sku",
            "take out 1 * a_b EUR 1.00 (TEE L), 2 * <b> (TEE) and 3 * my_sku",
        ),
        ("The order waits for TEE, which", "The order waits for <b> (TEE), which"),
        ("TEE replaced a download", "<b> (TEE) replaced a download"),
        ("1 x TEE-2 shipped", "1 * TEE-2 shipped"),
        ("The customer disputes EUR 1234.50", "The customer disputes €1,234.50"),
        ("the step credit_check of a worker", "the step credit_check of a worker"),
    ],
)
def test_products_are_named_and_other_words_stay(sentence, shown):
    names = {"TEE": "<b>", "TEE L": "a_b EUR 1.00"}
    assert in_shop_words(UTC, sentence, names) == shown.replace("*", TIMES)


@pytest.mark.parametrize(
    "sentence",
    [
        "The order waits for tea_cup, which no warehouse has ever received or expected",
        "The order waits for TEE XL, which no warehouse has ever received or expected",
        "No warehouse can ship TEE XL for this order: only east_hall has it",
        "check the original order web_order for a dispute",
        "The order waits for POSTER 30 x 40, which no warehouse has ever received or expected",
        "The stock of Voucher EUR 25.00 at north may be too high",
        "north lacks TEE shirt, and no other warehouse has the goods",
        "Delivery po_march has not arrived at north_hall",
        "it has already shipped with royal_mail RM_GB; if that is wrong",
        "the shop has a shipment that matches no parcel (tracking number RM_GB)",
        "The step credit_check failed: write to accounts_team@example.org (TICKET_12)",
    ],
)
def test_ids_and_the_texts_of_users_keep_their_spelling(sentence):
    assert in_shop_words(UTC, sentence, {"TEE": "T-shirt", "TEE shirt": "", "Voucher EUR 25.00": ""}) == sentence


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


def test_an_outage_does_not_hide_the_result_of_a_command():
    context = Mock()
    context.request.values = {"note": "EUR 2.00"}
    context.runtime.queries.products.known.side_effect = StoreUnavailable("the database is down")
    sentence = protect_user_texts(context, [], "Refunded EUR 5.00 for 1 x CUP: EUR 2.00")
    assert sentence == "Refunded EUR 5.00 for 1 x CUP: EUR\N{NO-BREAK SPACE}2.00"
