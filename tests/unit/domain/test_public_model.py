"""The public models work with pydantic and convert to JSON values."""

from dataclasses import is_dataclass

import pytest
from pydantic import TypeAdapter, ValidationError

from orderwright import models
from orderwright.commands import Swap


@pytest.mark.parametrize("model", list(filter(is_dataclass, vars(models).values())))
def test_every_model_has_a_schema_and_to_dict(model):
    assert TypeAdapter(model).json_schema(mode="serialization")["properties"]
    assert callable(model.to_dict)


def test_bytes_become_base64_text():
    assert models.Document(b"\xff", "image/png").to_dict() == {"content": "/w==", "media_type": "image/png"}


def test_a_struct_that_forbids_unknown_fields_also_does_so_in_pydantic():
    adapter = TypeAdapter(Swap)
    assert adapter.validate_python({"line": 1, "sku": "CUP"}) == Swap(line=1, sku="CUP")
    with pytest.raises(ValidationError, match="quantiy"):
        adapter.validate_python({"line": 1, "sku": "CUP", "quantiy": 1})
