"""The checker's shape of each event schema allows the fields of that schema, and none of a later one."""

from tests.kit.checker.event_schemas import SHAPES_BY_VERSION
from tests.kit.golden_events import golden


def allowed_fields(name, schema):
    return {field.removesuffix("?") for field in SHAPES_BY_VERSION[schema][name]}


def test_a_shape_allows_its_own_fields_and_none_that_the_next_schema_adds():
    examples = golden()
    for key, example in examples.items():
        name, schema = key.split("/")
        allowed = allowed_fields(name, int(schema))
        added_later = examples.get(f"{name}/{int(schema) + 1}", {}).keys() - example.keys()
        assert example.keys() <= allowed, key
        assert not added_later & allowed, key
