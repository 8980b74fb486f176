"""In-memory object store of the fake Stripe server."""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from secrets import token_hex
from typing import Any

from orderwright.infrastructure.simulator.stripe.cards import Card
from orderwright.infrastructure.simulator.stripe.errors import not_found
from orderwright.infrastructure.simulator.stripe.request_bodies import Page

StripeObject = dict[str, Any]


@dataclass(slots=True)
class ObjectStore:
    """Stripe objects in their API format, indexed by ID and by type in creation order.

    `cards` maps payment method IDs to their simulated behavior. `request` identifies the current request in events.
    """

    clock: Callable[[], float]
    objects: dict[str, StripeObject] = field(default_factory=dict)
    by_type: dict[str, list[StripeObject]] = field(default_factory=lambda: defaultdict(list))
    cards: dict[str, Card] = field(default_factory=dict)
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

    def emit_event(self, kind: str, obj: StripeObject) -> None:
        """Record an event with a snapshot of the object."""
        data = {"object": json.loads(json.dumps(obj))}
        self.add("evt", "event", type=kind, data=data, request=dict(self.request), pending_webhooks=0)

    def page(self, objects: Iterable[StripeObject], page: Page, url: str) -> StripeObject:
        """Return one page of a list, newest first."""
        matches = [obj for obj in objects if obj["created"] >= page.created.gte][::-1]
        if page.starting_after is not None:
            ids = [obj["id"] for obj in matches]
            if page.starting_after not in ids:
                raise not_found("starting_after", page.starting_after)
            matches = matches[ids.index(page.starting_after) + 1 :]
        return {"object": "list", "url": url, "data": matches[: page.limit], "has_more": len(matches) > page.limit}

    def expand(self, obj: StripeObject, expand: Iterable[str]) -> StripeObject:
        """Return the object with the IDs at the `expand` paths replaced by their objects."""
        for path in expand:
            name, _, rest = path.partition(".")
            value = obj.get(name)
            if isinstance(value, list):
                obj = {**obj, name: [self.expand(item, [rest]) for item in value]}
            elif value in self.objects:
                obj = {**obj, name: self.expand(self.objects[value], [rest] if rest else [])}
        return obj
