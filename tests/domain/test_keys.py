"""One text has one inner form and back, and an inner form has nothing in it that would mean something in a stream, a lock or SQL."""

import re
import shlex
from unicodedata import normalize

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.order_view import fulfillment_stream

INNER = re.compile(r"[A-Za-z0-9%][A-Za-z0-9%._-]*")
plain = st.from_regex(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}", fullmatch=True)


def is_key(text: str) -> bool:
    try:
        return keys.checked(text) == text
    except CommandRefused:
        return False


def written() -> st.SearchStrategy[str]:
    """What people could mean as a key, with many of the signs that separate something."""
    signs = st.sampled_from("A1a.-_ #/+:,%~'\\") | st.characters(exclude_categories=("C", "Z", "M"))
    return st.text(signs, min_size=1, max_size=64).map(lambda text: normalize("NFC", text).strip()).filter(is_key)


@given(written())
@example("%41")
@example("A%2F1")
@example("-rf")
@example("..")
@example("\U0001f381" * 64)
def test_a_key_comes_back_as_it_went_in(text: str) -> None:
    inner = keys.encode_id(text)
    assert keys.decode_id(inner) == text
    assert INNER.fullmatch(inner)
    assert len(inner) <= keys.LONGEST_INSIDE


@given(written(), written())
@example("A", "A+1")
@example("%2F", "/")
def test_two_keys_have_two_inner_forms(one: str, other: str) -> None:
    assert (keys.encode_id(one) == keys.encode_id(other)) == (one == other)


@given(plain)
@example("A2F")
def test_a_key_of_the_first_release_is_its_own_inner_form(key: str) -> None:
    assert keys.encode_id(keys.checked(key)) == key == keys.decode_id(key)


@given(st.text())
def test_any_text_is_a_key_or_refused_with_the_rule(text: str) -> None:
    if is_key(normalize("NFC", text)):
        assert keys.checked(text) == normalize("NFC", text)
        return
    with pytest.raises(CommandRefused, match=re.escape(f"order_id: {keys.RULE}")):
        keys.checked(text, "order_id")


def test_a_letter_and_its_mark_are_the_same_key_as_the_letter_with_it() -> None:
    assert keys.checked("LO\u0308F-1") == keys.checked("L\u00d6F-1")


def test_endless_marks_cost_nothing() -> None:
    with pytest.raises(CommandRefused):
        keys.checked("a" + "\u0301\u0323" * 1_000_000)


def test_names_that_are_made_of_keys_are_shown_with_them() -> None:
    assert keys.decode_id(fulfillment_stream(keys.encode_id("#1001+2"), 1)) == "fulfillment-#1001+2+1"


@given(written())
def test_a_key_can_be_copied_into_a_shell(text: str) -> None:
    assert shlex.split(keys.in_a_shell(keys.encode_id(text))) == [text]


@given(written(), st.integers(1, 64))
def test_the_beginning_of_a_key_is_the_beginning_of_its_inner_form(text: str, length: int) -> None:
    assert keys.encode_id(text).startswith(keys.encode_id(text[:length]))
    assert keys.amid(text[length:]) in keys.encode_id(text)
