"""The label file in a carrier's response."""

import json
from base64 import b64encode, encodebytes
from itertools import product

import pytest
from pydantic import Base64Bytes, TypeAdapter, ValidationError

from orderwright.infrastructure.gateways.responses import Bought

CONTENT = bytes(range(256))
PURCHASE = {"result": "bought", "tracking": "T-1", "carrier": "post", "cost": 500, "currency": "USD"}


def content_of(encoded: object) -> bytes | None:
    body = json.dumps(PURCHASE | {"label_document": {"media_type": "application/pdf", "base64": encoded}})
    document = Bought.model_validate_json(body).to_domain().document
    return document.content if document else None


@pytest.mark.parametrize("encoded", [b64encode(CONTENT), encodebytes(CONTENT)], ids=["one line", "line breaks"])
def test_a_label_file_is_decoded(encoded: bytes) -> None:
    assert content_of(encoded.decode()) == CONTENT


@pytest.mark.parametrize("encoded", ["", "Q", 7, None])
def test_an_invalid_file_does_not_lose_the_purchase(encoded: object) -> None:
    assert content_of(encoded) is None


def test_irregular_base64_has_the_same_result_as_in_pydantic() -> None:
    standard = TypeAdapter(Base64Bytes)
    for start, middle, end in product(["", "QUJD", "QQ=="], product("R/-=\né", repeat=4), ["", "=", "QQ=="]):
        encoded = start + "".join(middle) + end
        try:
            expected = standard.validate_python(encoded)
        except ValidationError:
            expected = b""
        assert (content_of(encoded) or b"") == expected, encoded
