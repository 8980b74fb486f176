"""Test order parsing: totals, limits, errors that never quote input, and the content hash."""

import json
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.application.pipeline.submission import (
    MAX_BYTES,
    Refusal,
    content_hash,
    encode_order,
    parse_order,
    to_placed,
)
from orderwright.application.pipeline.submission.parse import NOT_UTF8
from orderwright.application.pipeline.submission.schema import Line, OrderSubmission, ShipTo
from orderwright.application.pipeline.submission.validation_errors import MAX_ERRORS
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.personal import Sealed
from orderwright.domain.redaction import unredacted
from orderwright.domain.values import Address
from orderwright.infrastructure.encryption.person_key import read_person
from orderwright.infrastructure.serialization import codec
from tests.kit.corpus import VALID_ORDER, document, encoded, with_field
from tests.kit.submission_samples import NOW

json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3),
    max_leaves=10,
)
paths = st.sampled_from(
    [
        *OrderSubmission.model_fields,
        *(f"lines[0].{name}" for name in Line.model_fields),
        *(f"ship_to.{name}" for name in ShipTo.model_fields),
        *("lines[0]", "payment.token", "lines[0].extra", "extra"),
    ]
)


def refusal_of(raw: bytes) -> Refusal:
    with pytest.raises(Refusal) as refusal:
        parse_order(raw)
    return refusal.value


def errors_of(raw: bytes) -> dict[str, str]:
    return {error.field: error.reason for error in refusal_of(raw).errors}


@given(paths, json_values)
def test_any_field_value_is_rejected_or_survives_a_round_trip(path: str, value: Any) -> None:
    try:
        placed = to_placed(parse_order(encoded(with_field(path, value))), NOW)
    except Refusal:
        return
    name, schema, data = codec.encode(placed)
    assert codec.decode(name, schema, data) == placed


@given(st.binary(max_size=400))
def test_random_bytes_give_a_printable_error(raw: bytes) -> None:
    assert str(refusal_of(raw)).isprintable()


@given(
    st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32", "cp1252"]),
    st.sampled_from(
        [VALID_ORDER, [VALID_ORDER], {**VALID_ORDER, "note": "Grüße\n", "ship_to": "", "lines": [{}, None, ""]}]
    ),
    st.lists(st.tuples(st.integers(0, 700), st.integers(0, 9), st.binary(max_size=9)), max_size=3),
)
def test_corrupted_order_raises_only_validation_errors(
    encoding: str, order: Any, mutations: list[tuple[int, int, bytes]]
) -> None:
    raw = json.dumps(order, ensure_ascii=False).encode(encoding)
    for at, size, other in mutations:
        raw = raw[:at] + other + raw[at + size :]
    with suppress(Refusal):
        assert parse_order(raw).lines


@given(paths, st.text(alphabet="QZJX", min_size=9, max_size=9))
def test_errors_never_quote_the_input(path: str, secret: str) -> None:
    for value in (secret, [secret], {"x": secret}, f"\x1b{secret}"):
        raw = encoded({**with_field(path, value), "total": -1})
        assert secret not in str(refusal_of(raw))


@pytest.mark.parametrize("name", ["4111111111111111", "the card 4111 1111", "\x1b[2J", "_private", "x" * 41, ""])
def test_unknown_field_name_is_shown_only_if_safe(name: str) -> None:
    assert errors_of(encoded(document(**{name: 1}))) == {"order": errors_of(encoded(document(**{"?": 1})))["order"]}
    assert "has an unknown field colour;" in errors_of(encoded(document(colour=1)))["order"]


def test_error_carries_the_order_id() -> None:
    assert refusal_of(encoded(document(total=1))).order_id == "SHOP-1"
    assert refusal_of(encoded(document(currency=1))).order_id == "SHOP-1"
    assert refusal_of(encoded(document(order_id="4111111111111111", total=1))).order_id == "4111111111111111"
    assert refusal_of(encoded(document(order_id="#10 b", total=1))).order_id == "#10 b"
    assert refusal_of(encoded(document(order_id=1001))).order_id == "1001"
    assert refusal_of(encoded(document(order_id="a\x1bb"))).order_id is None
    assert refusal_of(encoded(VALID_ORDER)[:-9]).order_id == "SHOP-1"
    assert refusal_of(encoded(VALID_ORDER) + b" " * MAX_BYTES).order_id == "SHOP-1"
    assert refusal_of(encoded(VALID_ORDER).replace(b"Ada", b"\xc5sa")).order_id == "SHOP-1"
    assert refusal_of(b"[]").order_id is None


@given(
    st.lists(st.tuples(st.integers(1, 1_000_000), st.integers(0, 10**12)), min_size=1, max_size=6),
    st.integers(0, 10**12),
    st.integers(-2, 2),
)
def test_total_must_match_exactly(lines: list[tuple[int, int]], shipping: int, difference: int) -> None:
    total = sum(amount for _, amount in lines) + shipping + difference
    parts = [{"sku": f"S{number}", "quantity": units, "amount": amount} for number, (units, amount) in enumerate(lines)]
    raw = encoded(document(lines=parts, shipping=shipping, total=total))
    if difference:
        assert "total" in errors_of(raw)
        return
    placed = to_placed(parse_order(raw), NOW)
    assert sum(line.amount for line in placed.lines) + placed.shipping.amount == placed.total.amount == total


def test_event_matches_the_submission() -> None:
    placed = to_placed(parse_order(encoded(VALID_ORDER)), NOW)
    person = read_person(placed.person.text)
    assert (placed.order_id, placed.placed_at) == ("SHOP-1", NOW)
    assert (person.customer_id, person.note) == ("C-1", "Leave at the door")
    assert placed.policy is ShippingPolicy.PARTIAL
    assert placed.lines[0].number == 1
    assert placed.country == person.ship_to.country == "GB"
    assert placed.payment_token == "tok_1NvX"
    assert placed.total.currency == placed.shipping.currency == "EUR"


def test_event_keeps_optional_fields_and_separates_personal_data() -> None:
    secret = {"email": "ada@example.com", "phone": "+44 20 7946 0018", "gift_message": "Dear Charles", "note": "Ring"}
    address = {**VALID_ORDER["ship_to"], "company": "Engines Ltd", "street2": "Floor 3"}
    line = {
        **VALID_ORDER["lines"][0],
        "tax": 414,
        "discount": 100,
        "weight_g": 1000,
        "digital": False,
        "text": "For Charles",
    }
    plain = {"channel": "web", "language": "pt-BR", "tags": ("vip", "b2b"), "service": "express"}
    times = {"ordered_at": "2026-01-01T23:59:59.9-05:00", "not_before": "2026-12-24"}
    nested = {
        "fields": {"PO number": "4500-17"},
        "ship_to": address,
        "bill_to": VALID_ORDER["ship_to"],
        "lines": [line],
    }
    placed = to_placed(parse_order(encoded(document(**secret, **plain, **times, **nested))), NOW)
    person = read_person(placed.person.text)
    assert {name: getattr(person, name) for name in secret} == secret
    assert {name: getattr(placed, name) for name in plain} == plain
    assert (person.ship_to.company, person.ship_to.street2) == ("Engines Ltd", "Floor 3")
    assert person.bill_to == Address(**VALID_ORDER["ship_to"])
    assert (person.line_texts, person.fields) == (((1, "For Charles"),), (("PO number", "4500-17"),))
    assert (placed.lines[0].tax, placed.lines[0].discount, placed.lines[0].weight_g) == (414, 100, 1000)
    assert placed.ordered_at == datetime(2026, 1, 2, 4, 59, 59, tzinfo=UTC)
    assert placed.not_before == datetime(2026, 12, 24, tzinfo=UTC)
    unencrypted = unredacted(replace(placed, person=Sealed(owner="", text=""), customer=""))
    assert not [text for text in (*secret.values(), "Charles", "Engines", "Ada", "4500") if text in unencrypted]


def test_digital_guest_order_uses_the_billing_address() -> None:
    download = document(bill_to=VALID_ORDER["ship_to"], lines=[{**VALID_ORDER["lines"][0], "digital": True}])
    del download["ship_to"], download["customer_id"]
    placed = to_placed(parse_order(encoded(download)), NOW)
    person = read_person(placed.person.text)
    assert (placed.country, person.customer_id, person.bill_to) == ("GB", "", None)
    assert person.ship_to == Address(**VALID_ORDER["ship_to"])


def test_metadata_and_timestamp_format_do_not_affect_the_hash() -> None:
    metadata = {"channel": "web", "language": "de", "tags": ["vip"], "fields": {"a": "b"}}
    assert content_hash(parse_order(encoded(document(**metadata)))) == content_hash(parse_order(encoded(VALID_ORDER)))
    by_webhook = document(ordered_at="2026-01-01T10:00:00.123+01:00", not_before="2026-12-24")
    by_file = document(ordered_at="2026-01-01 09:00:00Z", not_before="2026-12-24T00:00:00+00:00")
    assert content_hash(parse_order(encoded(by_webhook))) == content_hash(parse_order(encoded(by_file)))


def test_json_formatting_does_not_affect_the_hash() -> None:
    plain = document()
    del plain["note"]
    reordered = dict(reversed(list(plain.items())))
    spelled_out = {**plain, "note": None, "shipping_policy": "ship-partial"}
    escaped = json.dumps(plain).replace("Tea", "\\u0054ea").encode()
    hashes = {
        content_hash(parse_order(raw))
        for raw in (*map(encoded, (plain, reordered, spelled_out)), orjson.dumps(plain), escaped)
    }
    assert len(hashes) == 1


def test_the_hash_of_an_order_never_changes_between_releases() -> None:
    """The hash is stored with every order. If it changed, resubmissions of old orders would be rejected."""
    assert (
        content_hash(parse_order(encoded(VALID_ORDER)))
        == "456143999ec7bd99822c186694e2ebb34e059363790547f90cac60d267a1b1a8"
    )


@pytest.mark.parametrize(
    "change",
    [
        {"total": 3081, "shipping": 491},
        {"note": "Ring twice"},
        {"customer_id": "C-2"},
        {"currency": "USD"},
        {"payment": {"token": "tok_2"}},
        {"email": "ada@example.com"},
        {"service": "express"},
        {"not_before": "2026-12-24"},
    ],
    ids=str,
)
def test_different_content_changes_the_hash(change: dict[str, Any]) -> None:
    assert content_hash(parse_order(encoded(document(**change)))) != content_hash(parse_order(encoded(VALID_ORDER)))


def test_all_errors_are_reported_up_to_a_limit() -> None:
    line = {"sku": "", "quantity": 0, "amount": -1}
    assert set(errors_of(encoded(document(lines=[line])))) == {"lines[0].sku", "lines[0].quantity", "lines[0].amount"}
    assert len(refusal_of(encoded(document(lines=[line] * 1_000))).errors) == MAX_ERRORS + 1


@pytest.mark.parametrize(
    ("name", "hint"),
    [
        ("hue", "has an unknown field hue; valid fields are sku"),
        ("qty", "has an unknown field qty; did you mean quantity?"),
        ("quantitty", "did you mean quantity"),
        ("cvv", "card data"),
        ("unit_price", "amount is the final price"),
    ],
)
def test_an_unknown_field_is_explained(name: str, hint: str) -> None:
    assert hint in errors_of(encoded(with_field(f"lines[0].{name}", 1)))["lines[0]"]


def test_decimal_amount_error_shows_the_expected_format() -> None:
    reasons = errors_of(encoded(document(shipping=4.9, total="30.80")))
    assert reasons == dict.fromkeys(("shipping", "total"), "must be an integer in cents: 1990, not 19.90")


@pytest.mark.parametrize(
    ("value", "reason"), [("tomorrow", "such as 2026-12-24"), ("2200-01-01", "between the years 1970 and 2099")]
)
def test_invalid_timestamp_error_shows_the_expected_format(value: str, reason: str) -> None:
    assert reason in errors_of(encoded(document(not_before=value)))["not_before"]


def test_empty_fields_and_line_breaks_are_normalized() -> None:
    untidy = with_field("ship_to.street", "Mill Lane 5\r\n\n 2nd floor \n")
    untidy |= {"note": "", "shipping_policy": ""}
    untidy["lines"][0]["name"] = " "
    order = parse_order(encoded(untidy))
    assert (order.ship_to.street, order.note, order.lines[0].name) == ("Mill Lane 5 2nd floor", None, None)
    plain = with_field("ship_to.street", "Mill Lane 5 2nd floor")
    del plain["note"], plain["lines"][0]["name"]
    assert content_hash(order) == content_hash(parse_order(encoded(plain)))


@pytest.mark.parametrize("spaced", ["{} ", " {}", "\N{NO-BREAK SPACE}{}\u200b "])
@pytest.mark.parametrize(
    ("field", "value"),
    [("email", "mira@example.com"), ("language", "de"), ("not_before", "2026-12-24"), ("ordered_at", "2026-12-01")],
)
def test_spaces_around_a_formatted_value_are_removed(field: str, value: str, spaced: str) -> None:
    order = parse_order(encoded(document(**{field: spaced.format(value)})))
    assert content_hash(order) == content_hash(parse_order(encoded(document(**{field: value}))))


def test_normalization_keeps_the_spaces_that_an_accepted_order_can_have() -> None:
    order = parse_order(encoded(document(email="mira@example.com ", phone=" 555 ", fields={"email": " a "})))
    assert (order.phone, order.fields) == (" 555 ", {"email": " a "})


@pytest.mark.parametrize("raw", [b"[%b]", b"%b%b", b"%b\n%b"], ids=["a list", "two", "two lines"])
def test_multiple_orders_in_one_document_are_rejected(raw: bytes) -> None:
    """Files and messages with several orders are split before parsing."""
    assert set(errors_of(raw.replace(b"%b", encoded(VALID_ORDER)))) == {"order"}


def test_legacy_encoding_gives_an_encoding_error() -> None:
    reason = errors_of(json.dumps(document(note="Grüße"), ensure_ascii=False).encode("cp1252"))["order"]
    assert reason == NOT_UTF8


def test_dictionary_is_validated_like_json() -> None:
    assert parse_order(encode_order(VALID_ORDER)) == parse_order(encoded(VALID_ORDER))
    with pytest.raises(Refusal, match="not JSON serializable"):
        encode_order(document(note=object()))


@pytest.mark.parametrize(
    "raw", [b"", b"{", b"\xef\xbb\xbf{", b"x" * (MAX_BYTES + 1)], ids=["empty", "cut", "mark", "long"]
)
def test_non_json_input_is_marked_undecodable(raw: bytes) -> None:
    assert refusal_of(raw).undecodable
    assert not refusal_of(b"{}").undecodable


def test_unserializable_value_is_reported_with_its_field_and_type() -> None:
    with pytest.raises(Refusal, match=r"lines\[0\].amount: this Decimal .* in cents"):
        encode_order(document(lines=[{"sku": "CUP", "amount": Decimal(990)}]))


def test_invisible_formatting_is_removed_from_pasted_text() -> None:
    pasted = document(phone="\u202a+47 555 01\u202c", note="Back\u00addoor\u200f", gift_message="\u200b")
    order = parse_order(encoded(pasted))
    assert (order.phone, order.note, order.gift_message) == ("+47 555 01", "Backdoor", None)


def test_nul_is_removed_from_text() -> None:
    order = parse_order(encoded(document(note="Back\0 door", gift_message="\0")))
    assert (order.note, order.gift_message) == ("Back door", None)


def test_invisible_formatting_does_not_hide_a_card_number() -> None:
    assert "card data" in errors_of(encoded(document(note="\u200b".join(["4242"] * 4))))["note"]


def test_rejected_invisible_character_is_named() -> None:
    errors = errors_of(encoded(document(order_id="A\u200b1", note="a\u202eb")))
    assert ("U+200B" in errors["order_id"], "U+202E" in errors["note"]) == (True, True)


def test_line_id_is_stored_but_does_not_make_a_different_order() -> None:
    order = parse_order(encoded(with_field("lines[0].line_id", "gid://shop/LineItem/7")))
    assert to_placed(order, NOW).lines[0].line_id == "gid://shop/LineItem/7"
    assert content_hash(order) == content_hash(parse_order(encoded(VALID_ORDER)))


@pytest.mark.parametrize("field", ["fields", "ship_to", "bill_to", "payment"])
def test_an_empty_map_from_php_counts_as_absent(field: str) -> None:
    order = document(service="pick-up", settled=[{"by": "Gift card", "amount": VALID_ORDER["total"]}])
    absent = {name: value for name, value in order.items() if name != field}
    assert parse_order(encoded(absent | {field: []})) == parse_order(encoded(absent))
