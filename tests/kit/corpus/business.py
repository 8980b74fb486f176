"""Test cases for business rules that apply to a single submission, such as card data and addresses."""

# ruff: noqa: RUF001 - lookalike characters are intentional

from tests.kit.corpus.case import VALID_ORDER, Case, accepted, document, encoded, refused, with_field

_PAN = "4111111111111111"
_LINE = VALID_ORDER["lines"][0]
_CARD_FORMATS = {
    "plain": _PAN,
    "blanks": "4111 1111 1111 1111",
    "dashes": "4111-1111-1111-1111",
    "dots": "4111.1111.1111.1111",
    "one by one": " ".join(_PAN),
    "in a sentence": "my card is 4111111111111111, thanks",
    "after a word": "card4111111111111111",
    "with its expiry date": "4111111111111111 12/27",
    "with its code": "4111 1111 1111 1111 123",
    "full width": "４１１１１１１１１１１１１１１１",
    "Arabic digits": "٤١١١١١١١١١١١١١١١",
    "no-break spaces": "4111\u00a01111\u00a01111\u00a01111",
    "American Express": "3782 822463 10005",
    "Mastercard": "5555555555554444",
    "Mastercard, 2 series": "2223003122003222",
    "Discover": "6011 1111 1111 1117",
    "JCB": "3530111333300000",
    "Diners Club": "3056 930902 5904",
    "UnionPay, 19 digits": "6205500000000000004",
    "code": "CVV: 123",
    "code, otherwise": "cvc2 1234",
    "security code": "Card security code: 123",
}
_HARMLESS = {
    "wrong check digit": "4111111111111112",
    "telephone": "+49 30 901820 17",
    "IBAN": "DE89 3704 0044 0532 0130 00",
    "IBAN, plain": "DE89370400440532013000",
    "a long number": "41111111111111110000000",
    "an apartment": "cvc flat 12",
    "a date": "2026-11-23 14:05:33",
    "a holiday": "21.03.2027 - 30.04.2027 verreist",
    "the code of a gate": "Security code 2580 at the gate",
    "telephone with a long number": "+49 160 55501239",
    "two telephones": "541-555-0107 / 985-555-0186",
    "two short telephones": "4512 3456 / 5598 7654",
    "a marketplace's number in three groups": "Ref. 402-5550143-2049588",
    "a marketplace's number in one piece": "577000000000000124",
    "a parcel's number": "9400 1000 0000 0000 0000 00",
    "a product code": "EAN 4012345678901",
}
_CARD_FIELDS = ("cvv", "CVV2", "cvc", "card_number", "pan", "expiry", "exp_month")

_EMAIL = "ada@example.com"


def _download(**changes: object) -> dict[str, object]:
    return document(**{"lines": [{**_LINE, "digital": True}], "ship_to": None, **changes})


BUSINESS: list[Case] = [
    *(
        refused(f"card in {field}: {name}", encoded(with_field(field, text)), field)
        for name, text in _CARD_FORMATS.items()
        for field in ("note", "ship_to.name", "ship_to.street", "lines[0].name", "lines[0].text", "gift_message")
    ),
    *(accepted(f"no card in the note: {name}", encoded(with_field("note", text))) for name, text in _HARMLESS.items()),
    refused("card as token", encoded(with_field("payment.token", _PAN)), "payment.token"),
    *(
        refused(f"card in {field}", encoded(document(**{name: value})), field)
        for field, name, value in (
            ("bill_to.street2", "bill_to", {**VALID_ORDER["ship_to"], "street2": _PAN}),
            ("ship_to.company", "ship_to", {**VALID_ORDER["ship_to"], "company": _PAN}),
            ("fees[0].name", "fees", [{"name": _PAN, "amount": 0}]),
            ("settled[0].by", "settled", [{"by": _PAN, "amount": 0}]),
            ("tags[1]", "tags", ["gift", _PAN]),
            ("fields.card", "fields", {"colour": "red", "card": _PAN}),
            ("fields", "fields", {_PAN: "mine"}),
            ("phone", "phone", _PAN),
            ("email", "email", f"{_PAN}@example.com"),
            ("channel", "channel", _PAN),
        )
    ),
    *(
        accepted(f"a key with the check digit of a card as {field}", encoded(with_field(field, _PAN)))
        for field in ("order_id", "customer_id", "lines[0].sku")
    ),
    accepted(
        "numbers at the border of name and street",
        encoded(document(ship_to={**VALID_ORDER["ship_to"], "name": "Ada 4111 1111", "street": "1111 1111 Road"})),
    ),
    accepted(
        "numbers in the names of two lines",
        encoded(document(lines=[{**_LINE, "name": "4111 1111"}, {**_LINE, "name": "1111 1111"}], total=5_670)),
    ),
    accepted("a bar code as SKU", encoded(with_field("lines[0].sku", "4006381333931"))),
    *(refused(f"field {name}", encoded(document(**{name: "1"}))) for name in _CARD_FIELDS),
    refused("field cvv in payment", encoded(with_field("payment.cvv", "123")), "payment"),
    *(
        refused(f"country {code!a}", encoded(with_field("ship_to.country", code)), "ship_to.country")
        for code in ("ZZ", "de", "DEU", "", "Germany", "UK", "D\u0415")
    ),
    accepted("country of a sanctions list: the risk step's business", encoded(with_field("ship_to.country", "KP"))),
    accepted("the same SKU in two lines", encoded(document(lines=[_LINE, _LINE], total=5_670))),
    accepted("a download needs no parcel", encoded(_download(bill_to=VALID_ORDER["ship_to"]))),
    accepted(
        "an empty address is ignored",
        encoded(_download(bill_to=VALID_ORDER["ship_to"], ship_to={"name": "", "city": None})),
    ),
    refused("a download without an address", encoded(_download()), "ship_to"),
    refused(
        "a parcel without a shipping address",
        encoded(document(bill_to=VALID_ORDER["ship_to"], ship_to=None)),
        "ship_to",
    ),
    *(
        refused(f"an email address in {field}, which is not encrypted", encoded(document(**{name: value})), field)
        for field, name, value in (
            ("tags[0]", "tags", [_EMAIL]),
            ("channel", "channel", _EMAIL),
            ("fees[0].name", "fees", [{"name": _EMAIL, "amount": 0}]),
            ("settled[0].by", "settled", [{"by": _EMAIL, "amount": 0}]),
            ("fields", "fields", {_EMAIL: "x"}),
        )
    ),
    *(refused(f"{text!r} as an email", encoded(document(email=text)), "email") for text in ("ada", "a b@c.de", "@", 1)),
    *(
        accepted(f"language {tag}", encoded(document(language=tag)))
        for tag in ("de", "pt-BR", "pt_BR", "zh-Hant-TW", "")
    ),
    *(refused(f"language {tag}", encoded(document(language=tag)), "language") for tag in ("German", "d", "de,en", "*")),
    *(
        accepted(f"service {word!r}", encoded(document(service=word)))
        for word in ("standard", "express", "pick-up", "")
    ),
    refused("an unknown service", encoded(document(service="drone")), "service"),
    refused("21 tags", encoded(document(tags=["x"] * 21)), "tags"),
    refused("51 fields", encoded(document(fields={f"f{number}": "x" for number in range(51)})), "fields"),
    refused("a number in a field", encoded(document(fields={"PO": 4711})), "fields.PO"),
    accepted("an empty field is ignored", encoded(document(fields={"PO": "", "cost centre": "17\n4"}))),
    refused("a field twice", encoded(document(fields={"a": "x", "b": "y"})).replace(b'"b"', b'"a"')),
    accepted("colons in fields", encoded(document(fields={"a:b": "c:d"}, ordered_at="2026-01-01T10:00:00Z"))),
    refused("no lines", encoded(document(lines=[], total=490)), "lines"),
    refused("an unknown policy", encoded(document(shipping_policy="ship-never")), "shipping_policy"),
    *(
        accepted(f"policy {policy}", encoded(document(shipping_policy=policy)))
        for policy in ("ship-partial", "ship-complete", "cancel-remainder")
    ),
]
