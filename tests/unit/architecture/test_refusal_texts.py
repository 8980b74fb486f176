"""Forms show the refusals of commands, so their texts name no CLI command, flag or setting."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
FOLDERS = [
    *(f"domain/{name}" for name in ("order", "payment", "fulfillment", "returns")),
    *(f"domain/process/{name}" for name in ("edits", "payments", "returns", "shipping")),
    "application/pipeline/commands",
    *(f"application/back_office/{name}" for name in ("orders", "returns", "shipping", "stock")),
]
WITHOUT_FORM = {"cancellation_csv.py", "count_file.py", "shipment_csv.py", "batch_shipping.py"}
"""Modules whose refusals are about files and batches."""
MACHINERY = re.compile(r"`|(?<![\w-])--[a-z]|orderwright [a-z]")


def refusal_texts(path):
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") in {"CommandRefused", "TooLate", "NotFound"}:
            yield from (str(part.value) for part in ast.walk(node) if isinstance(part, ast.Constant))


def test_no_refusal_that_a_form_can_show_names_a_command_or_flag():
    paths = [path for folder in FOLDERS for path in (ROOT / folder).glob("*.py") if path.name not in WITHOUT_FORM]
    texts = [(path.name, text) for path in paths for text in refusal_texts(path)]
    assert len(texts) > 100
    assert [(name, text) for name, text in texts if MACHINERY.search(text)] == []
