"""Keeps the fake Stripe server's data, such as payments and refunds, in memory."""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from secrets import token_hex
from typing import Any

from orderwright.infrastructure.simulator.stripe.cards import Card
from orderwright.infrastructure.simulator.stripe.errors import invalid_request, not_found
from orderwright.infrastructure.simulator.stripe.request_bodies import Page
from orderwright.infrastructure.simulator.stripe.settings import Behavior

StripeObject = dict[str, Any]


@dataclass(slots=True)
class ObjectStore:
    """Stripe objects in their API format, indexed by ID and by type in creation order.

    `cards` maps payment method IDs to their simulated behavior. `request` identifies the current request in events.
    `behavior` holds the account's current settings.
    """

    clock: Callable[[], float]
    behavior: Behavior = field(default_factory=Behavior)
    objects: dict[str, StripeObject] = field(default_factory=dict)
    by_type: dict[str, list[StripeObject]] = field(default_factory=lambda: defaultdict(list))
    cards: dict[str, Card] = field(default_factory=dict)
    released: dict[str, int] = field(default_factory=dict)  # by charge, the uncaptured part of `amount_refunded`
    amount_details: dict[str, dict[str, int]] = field(default_factory=dict)  # by intent, `AmountDetails.amounts()`
    captures: Counter[str] = field(default_factory=Counter)  # by intent
    request: StripeObject = field(default_factory=dict)

    def now(self) -> int:
        return int(self.clock())

    def add(self, prefix: str, kind: str, **fields: object) -> StripeObject:
        object_id = f"{prefix}_{token_hex(12)}"
        obj = {"id": object_id, "object": kind, "created": self.now(), "livemode": False, **fields}
        self.objects[object_id] = obj
        self.by_type[kind].append(obj)
        return obj

    def get(self, kind: str, object_id: str | None) -> StripeObject:
        obj = self.objects.get(object_id or "")
        if obj is None or obj["object"] != kind:
            raise not_found(kind, object_id or "")
        return obj

    def all(self, kind: str) -> list[StripeObject]:
        return list(self.by_type[kind])

    def session_of(self, intent: StripeObject) -> StripeObject | None:
        """Return the Checkout Session that created the intent, if any."""
        return next((obj for obj in self.all("checkout.session") if obj["payment_intent"] == intent["id"]), None)

    def emit_event(self, kind: str, obj: StripeObject) -> None:
        """Record an event with a snapshot of the object."""
        data = {"object": json.loads(json.dumps(obj))}
        self.add("evt", "event", type=kind, data=data, request=dict(self.request), pending_webhooks=0)

    def page(self, objects: Iterable[StripeObject], page: Page, url: str) -> StripeObject:
        """Return one page of a list, newest first."""
        matches, cursor = list(objects), page.ending_before or page.starting_after
        if page.ending_before and page.starting_after:
            raise invalid_request("Specify only one of ending_before and starting_after.")
        if cursor is not None:
            if cursor not in self.objects:
                raise not_found("ending_before" if page.ending_before else "starting_after", cursor)
            ids = list(self.objects)
            position = ids.index(cursor)
            in_range = set(ids[position + 1 :] if page.ending_before else ids[:position])
            matches = [obj for obj in matches if obj["id"] in in_range]
        matches = [obj for obj in matches if page.created.includes(obj["created"])]
        data = matches[: page.limit] if page.ending_before else matches[-page.limit :]
        return {"object": "list", "url": url, "data": data[::-1], "has_more": len(matches) > page.limit}

    def expand(self, obj: StripeObject, expand: Iterable[str]) -> StripeObject:
        """Return the object with the IDs at the `expand` paths replaced by their objects."""
        for path in expand:
            name, _, rest = path.partition(".")
            if name == "refunds" and obj.get("object") == "charge" and name not in obj:
                refunds = [refund for refund in self.all("refund") if refund["charge"] == obj["id"]]
                obj = {**obj, name: self.page(refunds, Page(), f"/v1/charges/{obj['id']}/refunds")}
            if name not in obj:
                raise invalid_request(f"This property cannot be expanded ({name}).")
            value, nested = obj[name], [rest] if rest else []
            if isinstance(value, list):
                obj = {**obj, name: [self.expand(item, nested) for item in value]}
            elif isinstance(value, dict):
                obj = {**obj, name: self.expand(value, nested)}
            elif value in self.objects:
                obj = {**obj, name: self.expand(self.objects[value], nested)}
        return obj
