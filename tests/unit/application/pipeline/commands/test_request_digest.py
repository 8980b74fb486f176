"""The digest of a request is stable, covers what the request asks for, and reveals nothing after an erasure."""

import re
from contextlib import closing
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, date, datetime, timedelta, timezone

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.command import OrderCommand, Transition
from orderwright.application.pipeline.commands.request_digest import request_digest
from tests.kit.commands import all_commands
from tests.kit.shop.shop import Shop

LID = c.NewLine(sku="lid", quantity=1, amount=700)
POT = c.NewLine(sku="pot", quantity=1, amount=900)
DEADLINE = datetime(2100, 1, 1, 12, tzinfo=UTC)
# These commands never get a key, and no repetition of them is doubted.
WITHOUT_DIGEST = {"SyncShopOrder", "_RecordLostCalls", "_RequestRecovery"}
# The events store these texts unencrypted, so their hash reveals nothing more.
PLAIN_TEXTS = {
    *("name", "item", "step_key", "reference", "code", "replacement_id", "warehouse", "destination"),
    *("tracking", "carrier", "service", "export_exemption", "customs", "swap", "add", "skus", "names"),
}


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        shop.receive("cup", 20)
        shop.order({"sku": "cup", "quantity": 1, "amount": 1000})
        yield shop


def digest(shop, command, order_id="o1"):
    return command.digest(shop.view(order_id), shop.handler.key_store)


def test_every_command_declares_its_personal_texts_and_ignores_only_preconditions():
    kinds = [kind for kind in all_commands() if issubclass(kind, OrderCommand) and kind.__name__ not in WITHOUT_DIGEST]
    for kind in kinds:
        texts = {item.name for item in fields(kind) if re.search(r"\bstr\b|Address|Sequence\[order", str(item.type))}
        declared = {"order_id", *kind.personal_fields, *kind.explanations, *kind.ignored_fields}
        assert texts - declared <= PLAIN_TEXTS, f"name the personal_fields of {kind.__name__}"
    ignored = {name for kind in kinds for name in kind.ignored_fields if kind.operation != "sync"}
    seen_by_caller = {"revision", "answered", "contents", "export_version"}
    assert ignored == seen_by_caller | {"correct", "override_window", "must_be_printed", "until"}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (c.CancelOrder("o1", lines={1: 2, 2: 1}), c.CancelOrder("o1", lines=[(2, 1), (1, 1), (1, 1)])),
        (c.CancelOrder("o1"), c.CancelOrder("o1", reason="staff", note="called", confirm=True)),
        (c.EditOrder("o1", add=[LID, POT]), c.EditOrder("o1", add=(POT, LID), remove={}, revision=3)),
        (c.RefundOrder("o1", amount=5), c.RefundOrder("o1", amount=5, shipping=None)),
        (c.ChangeTexts("o1", lines={1: "S", 2: "M"}), c.ChangeTexts("o1", lines={2: "M", 1: "S"})),
        (c.SetParcelDetails("o1", size_cm=(5, 5.0, 2.5)), c.SetParcelDetails("o1", parcel=1, size_cm=[5.0, 5, 2.5])),
        (
            c.CompleteStep("o1", name="a", data={"x": 5, "y": 1}),
            c.CompleteStep("o1", name="a", data={"y": 1, "x": 5.0}),
        ),
        (c.ShipParcel("o1", carrier="DHL"), c.ShipParcel("o1", parcel=1, carrier="dhl")),
        (c.CompleteStep("o1", name="a"), c.CompleteStep("o1", name="a", data={})),
        (c.HoldOrder("o1", until=DEADLINE), c.HoldOrder("o1", until=DEADLINE.astimezone(timezone(timedelta(hours=2))))),
    ],
)
def test_equivalent_spellings_have_one_digest(shop, first, second):
    assert digest(shop, first) == digest(shop, second)


def test_a_new_optional_field_changes_no_digest(shop):
    class LaterLine(c.NewLine, frozen=True, kw_only=True):
        color: str = "white"

    @dataclass(frozen=True, kw_only=True)
    class LaterEdit(c.EditOrder):
        tags: list[str] = field(default_factory=list)

    later = LaterEdit("o1", add=[LaterLine(sku="lid", quantity=1, amount=700)])
    assert digest(shop, later) == digest(shop, c.EditOrder("o1", add=[LID]))
    assert digest(shop, later) != digest(shop, replace(later, tags=["gift"]))


def test_the_stored_encoding_never_changes():
    values = {
        "add": [POT, LID],
        "lines": {2: "\u00e4\ud800"},
        "size": (5.0, 2.5),
        "at": DEADLINE,
        "on": date(2100, 1, 1),
    }
    assert (
        request_digest(values | {"how": c.Collection.AGAIN, "email": "a"}, ["email"], "", None) == "127bfd91a68366e3:"
    )


def test_only_the_customers_key_can_test_a_guess(shop):
    shop.submit("unencrypted")
    guesses = [c.ChangeContact("o1", email=f"{name}@example.com") for name in ("ada", "bob")]
    assert len({digest(shop, guess) for guess in guesses}) == 2
    assert len({digest(shop, guess).partition(":")[0] for guess in guesses}) == 1
    assert len({digest(shop, guess, "unencrypted") for guess in guesses}) == 1


def test_the_search_for_a_repetition_rebuilds_no_order(shop, monkeypatch):
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=1))
    monkeypatch.delattr(Transition, "recorded")
    assert shop.handler.execute(c.RefundOrder("o1", amount=2), actor="staff").applied
    with pytest.raises(c.ConfirmationRequired):
        shop.handler.execute(c.RefundOrder("o1", amount=1), actor="staff")
