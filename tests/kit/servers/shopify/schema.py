"""Validate a query against Shopify's schema, and find its cost and the scopes that it needs.

Costs follow the documented rules: an object costs 1, a mutation 10, and a connection 2 plus its nodes. Real shops have
been reported to request fewer points for long pages.
"""

import gzip
import json
import re
from functools import cache
from pathlib import Path
from typing import NamedTuple

import graphql
from graphql import GraphQLError

_ITEMS = {"nodes", "edges"}


class Field(NamedTuple):
    """A selected object. `size` is the argument that limits its nodes: a number, or a variable that holds IDs."""

    name: str
    points: int
    size: int | str | None
    children: list["Field"]


class Query(NamedTuple):
    """A valid query. The app needs one scope of each set in `scopes`."""

    document: graphql.DocumentNode
    fields: list[Field]
    scopes: set[frozenset[str]]


@cache
def load():
    """Return the schema, and the description of the required scopes by type or mutation."""
    data = json.loads(gzip.decompress(Path(__file__).with_name("schema.json.gz").read_bytes()))
    types = data["__schema"]["types"]
    mutations = next(each["fields"] for each in types if each["name"] == "Mutation")
    access = {each["name"]: each.get("requiredAccess", "") for each in types + mutations}
    return graphql.build_client_schema(data, assume_valid=True), access


@cache
def prepare(text):
    """Return the `Query`, or raise `GraphQLError`. Deprecated fields are errors, because Shopify will remove them."""
    schema, document, scopes = load()[0], graphql.parse(text), set()
    if errors := graphql.validate(schema, document, [*graphql.specified_rules, graphql.NoDeprecatedCustomRule]):
        raise errors[0]
    [operation] = document.definitions
    return Query(document, list(_fields(operation, schema.get_root_type(operation.operation), scopes)), scopes)


def requested_cost(fields, variables, page=1):
    total = 0
    for field in fields:
        count = len(variables[field.size]) if isinstance(field.size, str) else page if field.name in _ITEMS else 1
        size = field.size if isinstance(field.size, int) else 1
        total += count * (field.points + requested_cost(field.children, variables, size))
    return total


def actual_cost(fields, data):
    total = 0
    for field in fields:
        value = data.get(field.name)
        items = value if isinstance(value, list) else [value]
        costs = [field.points + actual_cost(field.children, item) for item in items if item is not None]
        total += sum(costs) if field.name in _ITEMS else max(costs, default=0)
    return total


def _fields(node, parent, scopes):
    schema, access = load()
    for selection in node.selection_set.selections:
        is_fragment = isinstance(selection, graphql.InlineFragmentNode)
        name = selection.type_condition.name.value if is_fragment else selection.name.value
        if not selection.selection_set or name == "pageInfo":
            continue
        kind = schema.get_type(name) if is_fragment else graphql.get_named_type(parent.fields[name].type)
        is_mutation = parent is schema.mutation_type
        if needed := re.findall(r"`((?:read|write)_\w+)`", access[name if is_mutation else kind.name]):
            scopes.add(frozenset(needed))
        children = list(_fields(selection, kind, scopes))
        if is_fragment:
            yield from children
            continue
        arguments = {argument.name.value: argument.value for argument in selection.arguments or ()}
        if kind.name.endswith("Connection"):
            if "first" not in arguments or not 0 < int(arguments["first"].value) <= 250:
                raise GraphQLError(f"{name} needs `first`, which must not exceed 250")
            yield Field(name, 2, int(arguments["first"].value), children)
        else:
            yield Field(
                name,
                10 if is_mutation else int(name != "edges"),
                arguments["ids"].name.value if "ids" in arguments else None,
                children,
            )
