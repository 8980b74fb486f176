"""Tests for ID validation and encoding: it is reversible, and safe in stream names, lock names and SQL."""

import re
import shlex
from unicodedata import normalize

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orderwright.domain import id_encoding
from orderwright.domain.errors import CommandRefused
from orderwright.domain.streams import fulfillment_stream

ENCODED = re.compile(r"[A-Za-z0-9%][A-Za-z0-9%._-]*")
plain_ids = st.from_regex(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}", fullmatch=True)


def is_valid_id(text: str) -> bool:
    try:
        return id_encoding.validate_id(text) == text
    except CommandRefused:
        return False


def valid_ids() -> st.SearchStrategy[str]:
    """Generate valid IDs that often contain separator characters."""
    characters = st.sampled_from("A1a.-_ #/+:,%~'\\") | st.characters(exclude_categories=("C", "Z", "M"))
    return (
        st.text(characters, min_size=1, max_size=64)
        .map(lambda text: normalize("NFC", text).strip())
        .filter(is_valid_id)
    )


@given(valid_ids())
@example("%41")
@example("A%2F1")
@example("-rf")
@example("..")
@example("\U0001f381" * 64)
def test_encoding_round_trips(text: str) -> None:
    encoded = id_encoding.encode_id(text)
    assert id_encoding.decode_id(encoded) == text
    assert ENCODED.fullmatch(encoded)
    assert len(encoded) <= id_encoding.MAX_ENCODED_ID_LENGTH


@given(valid_ids(), valid_ids())
@example("A", "A+1")
@example("%2F", "/")
def test_distinct_ids_have_distinct_encodings(first: str, second: str) -> None:
    assert (id_encoding.encode_id(first) == id_encoding.encode_id(second)) == (first == second)


@pytest.mark.slow
@given(plain_ids)
@example("A2F")
def test_first_release_ids_encode_as_themselves(key: str) -> None:
    assert id_encoding.encode_id(id_encoding.validate_id(key)) == key == id_encoding.decode_id(key)


@given(st.text())
def test_any_text_is_normalized_or_rejected(text: str) -> None:
    if is_valid_id(normalize("NFC", text)):
        assert id_encoding.validate_id(text) == normalize("NFC", text)
        return
    with pytest.raises(CommandRefused, match=re.escape(f"order_id: {id_encoding.ID_RULE}")):
        id_encoding.validate_id(text, "order_id")


def test_composed_and_decomposed_unicode_are_the_same_id() -> None:
    assert id_encoding.validate_id("LO\u0308F-1") == id_encoding.validate_id("L\u00d6F-1")


def test_long_run_of_combining_marks_is_rejected() -> None:
    with pytest.raises(CommandRefused):
        id_encoding.validate_id("a" + "\u0301\u0323" * 1_000_000)


def test_ids_in_stream_names_are_decoded() -> None:
    assert id_encoding.decode_id(fulfillment_stream(id_encoding.encode_id("#1001+2"), 1)) == "fulfillment-#1001+2+1"


@given(valid_ids())
def test_a_key_can_be_copied_into_a_shell(text: str) -> None:
    assert shlex.split(id_encoding.shell_quote_id(id_encoding.encode_id(text))) == [text]


@given(valid_ids(), st.integers(1, 64))
def test_encoding_preserves_prefixes_and_substrings(text: str, length: int) -> None:
    assert id_encoding.encode_id(text).startswith(id_encoding.encode_id(text[:length]))
    assert id_encoding.encode_fragment(text[length:]) in id_encoding.encode_id(text)
