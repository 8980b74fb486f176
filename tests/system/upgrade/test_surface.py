"""Check that the product still offers every public interface of the latest release."""

import json

import msgspec
import pytest

from orderwright import AsyncClient, Client  # noqa: F401 - AsyncClient must be derived before a test changes Client
from orderwright.domain import payment, process
from tests.system.upgrade.record_surface import RECORD
from tests.system.upgrade.surface import describe, incompatibilities

RELEASED = json.loads(RECORD.read_text(encoding="utf-8"))["surface"]
# Adapters have always received a `Person`. Only the annotation changed, and the constructors still accept both types.
CORRECTED_TYPES = {
    f"python orderwright.{module}.{request}: person:Sealed was removed"
    for module in ("adapters", "domain.outside")
    for request in ("AssessRisk", "BuyLabel", "NotifyCustomer", "PickParcel")
}


def test_the_product_offers_the_released_surface():
    assert set(incompatibilities(RELEASED, describe())) <= CORRECTED_TYPES


def test_a_changed_method_field_or_type_of_the_product_is_reported(monkeypatch):
    monkeypatch.setattr(Client, "submit", lambda _self, *, tenant: tenant)
    monkeypatch.delattr(payment.Payment, "most_refundable")
    monkeypatch.setattr(
        process, "Policy", msgspec.defstruct("Policy", [("return_window", int)], module=process.__name__)
    )
    assert set(incompatibilities(RELEASED, describe())) >= {
        "python orderwright.Client.submit(): tenant is new and required",
        "python orderwright.domain.payment.Payment: most_refundable was removed",
        "python orderwright.domain.process.Policy: pick_within was removed",
        "python orderwright.domain.process.Policy: return_window:timedelta was removed",
    }


@pytest.mark.parametrize(
    ("before", "after", "problems"),
    [
        ("a b= * c=", "a b= d= * e= c=", []),
        ("a / b * c", "a b= c=", []),
        ("* --key", "* --id|--key", []),
        ("a", "a *rest **options", []),
        ("a b=", "a", ["b was removed"]),
        ("a b=", "a c=", ["b was removed"]),
        ("* --key|-k=", "* --key=", ["--key|-k was removed"]),
        ("a **options", "a", ["**options was removed"]),
        ("a", "a * b", ["b is new and required"]),
        ("a b=", "a b", ["b became required"]),
        ("a b", "b a", ["a changed its position", "b changed its position"]),
        ("a b=", "a c= b=", ["b changed its position"]),
        ("a b", "a * b", ["b changed its position"]),
        ("a", "a /", ["a can no longer be passed by name"]),
    ],
)
def test_a_signature_must_accept_every_released_call(before, after, problems):
    found = incompatibilities({"f()": before.split()}, {"f()": after.split()})
    assert found == [f"f(): {problem}" for problem in problems]


@pytest.mark.parametrize("kind", sorted({name.split()[0].removesuffix("()") for name in RELEASED}))
def test_each_kind_of_interface_may_gain_members_but_not_lose_them(kind):
    name = next(name for name, members in RELEASED.items() if name.startswith(kind) and members and "()" not in name)
    first, *others = RELEASED[name]
    assert incompatibilities(RELEASED, RELEASED | {name: ["new", *others, first], f"{kind} new": []}) == []
    assert incompatibilities(RELEASED, RELEASED | {name: ["renamed", *others]}) == [f"{name}: {first} was removed"]
    assert incompatibilities({name: RELEASED[name]}, {}) == [f"{name} was removed"]
