"""Test that only one module implements each basic concept, so that a correction applies everywhere."""

import ast
import re

import pytest

from orderwright.domain.streams import ORDER_CATEGORIES
from orderwright.infrastructure.gateways.providers import PROVIDERS
from tests.kit.paths import ROOT

PACKAGES = ("domain", "application", "infrastructure", "workers", "entrypoints", "src")
PREFIXES = {f"{category}-" for category in (*ORDER_CATEGORIES, "stock", "letter")}
SPLITS = {"partition", "rpartition", "split", "rsplit"}
OTHER_PARSING = {"startswith", "endswith", "removeprefix", "removesuffix", "index", "find"}
NAME_NODES = (ast.Constant, ast.Name, ast.Attribute)
LEAF_NODES = (ast.Constant, ast.Name, ast.expr_context, ast.arg, ast.alias)
"""These are most of the nodes, and no rule matches them."""
PROVIDER_PACKAGES = {provider.name: provider.build.__module__.rpartition(".")[0] for provider in PROVIDERS}

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("single_owners")]  # so that one process parses the source


@pytest.fixture(scope="module")
def owners():
    """Map each rule to the modules that contain a matching syntax node."""
    found = {uses_read_all: set(), handles_stream_names: set(), compares_provider_name: set(), imports_provider: set()}
    for path in (path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, LEAF_NODES):
                continue
            for matches, modules in found.items():
                if matches(node):
                    modules.add(path.relative_to(ROOT).as_posix())
    return found


def uses_read_all(node):
    return isinstance(node, ast.Attribute) and node.attr == "read_all"


def handles_stream_names(node):
    """Return whether the node builds or parses a stream name or a fulfillment ID."""
    match node:
        case ast.Call(func=ast.Attribute(value=text, attr=method), args=[first, *_]) if (
            method in SPLITS | OTHER_PARSING
        ):
            argument = getattr(first, "value", None)
            is_stream = bool(re.search(r"(^|[._])stream$", ast.unparse(text)))
            return is_stream or argument in PREFIXES or (method in SPLITS and argument == "+")
        case ast.JoinedStr(values=parts):
            template = "".join(part.value if isinstance(part, ast.Constant) else "{}" for part in parts)
            return template.removesuffix("{}") in PREFIXES or "{}+{}" in template
        case ast.Assign(value=ast.Constant(value=text)) | ast.BinOp(left=ast.Constant(value=text)):
            return text in PREFIXES
        case _:
            return False


def test_only_one_module_builds_and_parses_stream_names(owners):
    assert owners[handles_stream_names] == {"domain/streams.py"}


@pytest.mark.parametrize(
    "source",
    [
        'recorded.stream.partition("-")[2]',
        'name.removeprefix("order-")',
        'parcel_id.rpartition("+")',
        'f"payment-{order_id}"',
        'f"{order_id}+{number}:label"',
        'PREFIX = "letter-"',
    ],
)
def test_stream_name_handling_is_detected(source):
    assert any(map(handles_stream_names, ast.walk(ast.parse(source))))


def test_only_the_reader_calls_read_all(owners):
    """A direct call does not wait for the low-water mark, so it can miss committed events. Use `LogReader`."""
    assert owners[uses_read_all] == {"application/pipeline/feed/reader.py"}


def compares_provider_name(node):
    """Return whether the node compares a value with a provider's name, or uses that name as a key."""
    match node:
        case ast.Compare(left=left, comparators=others):
            operands = [left, *others]
        case ast.Call(func=ast.Attribute(attr="startswith"), args=operands) | ast.Dict(keys=operands):
            pass
        case ast.MatchValue(value=value):
            operands = [value]
        case _:
            return False
    items = [item for operand in operands if operand for item in getattr(operand, "elts", [operand])]
    names = "|".join(PROVIDER_PACKAGES)
    pattern = rf"'({names})s?(://)?'|(.+\.)?({names.upper()})(\.name)?"
    return any(re.fullmatch(pattern, ast.unparse(item)) for item in items if isinstance(item, NAME_NODES))


def imports_provider(node):
    return isinstance(node, ast.ImportFrom) and any(
        f"{node.module}.{alias.name}.".startswith(f"{package}.")
        for alias in node.names
        for package in PROVIDER_PACKAGES.values()
    )


def outside_providers(modules):
    directories = tuple(
        f"{name.removeprefix('orderwright.').replace('.', '/')}/" for name in PROVIDER_PACKAGES.values()
    )
    return {module for module in modules if not module.startswith(directories)}


def test_shared_code_does_not_compare_a_provider_name(owners):
    """Add a field to `Provider` instead. The demo compares only its own option, which starts the fake Stripe server."""
    assert outside_providers(owners[compares_provider_name]) == {"entrypoints/cli/demo.py"}


def test_only_the_list_of_providers_imports_a_provider(owners):
    assert outside_providers(owners[imports_provider]) == {"infrastructure/gateways/providers.py"}


@pytest.mark.parametrize(
    "source",
    [
        'settings.payment_service == "stripe"',
        'choice in {"manual", "easypost"}',
        'choice.startswith("smtp")',
        "webhook.service != EASYPOST",
        '{"stripe": build}',
        'match choice:\n    case "stripe": pass',
    ],
)
def test_provider_comparison_is_detected(source):
    assert any(map(compares_provider_name, ast.walk(ast.parse(source))))
