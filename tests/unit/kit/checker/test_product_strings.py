"""Verify that the product still emits the strings that the checker matches.

The checker imports no product code, so rewording one of these strings could otherwise disable a check unnoticed.
"""

import ast

from tests.kit.checker.completion import EMAIL_REJECTED
from tests.kit.checker.dead_letters import RATE_LIMITED
from tests.kit.checker.settings import SETTINGS_APPLIED
from tests.kit.paths import ROOT


def syntax_nodes(package: str) -> list[ast.AST]:
    return [node for path in (ROOT / package).rglob("*.py") for node in ast.walk(ast.parse(path.read_bytes()))]


def test_applied_settings_are_logged_with_their_version() -> None:
    fields = [
        {keyword.arg for keyword in node.keywords}
        for node in syntax_nodes("application/pipeline/settings")
        if isinstance(node, ast.Call) and ast.unparse(node).startswith(f"log.info({SETTINGS_APPLIED!r}")
    ]
    assert fields, f"the product no longer logs {SETTINGS_APPLIED!r}; update SETTINGS_APPLIED"
    assert all("version" in names for names in fields)


def test_rejected_emails_are_recorded_with_the_expected_prefix() -> None:
    assignments = [ast.unparse(node) for node in syntax_nodes("domain/process/orders") if isinstance(node, ast.Assign)]
    assert any(line.startswith(f"detail = f'{EMAIL_REJECTED}") for line in assignments)


def test_rate_limit_error_has_the_expected_name() -> None:
    assert RATE_LIMITED in {node.name for node in syntax_nodes("domain") if isinstance(node, ast.ClassDef)}
