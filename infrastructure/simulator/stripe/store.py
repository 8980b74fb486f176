"""Everything that the stand-in knows: objects as Stripe shows them, by id, in the order in which they were made."""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from secrets import token_hex
from typing import Any

from orderwright.infrastructure.simulator.stripe.cards import Card
from orderwright.infrastructure.simulator.stripe.errors import missing
from orderwright.infrastructure.simulator.stripe.request_bodies import Page

Thing = dict[str, Any]


@dataclass(slots=True)
class ObjectStore:
    """`cards`: what is behind a payment method. `request`: the one that is served now, as events name it."""

    clock: Callable[[], float]
    things: dict[str, Thing] = field(default_factory=dict)
    kinds: dict[str, list[Thing]] = field(default_factory=lambda: defaultdict(list))
    cards: dict[str, Card] = field(default_factory=dict)
    request: Thing = field(default_factory=dict)

    def now(self) -> int:
        return int(self.clock())

    def add(self, prefix: str, kind: str, **fields: object) -> Thing:
        identity = f"{prefix}_{token_hex(12)}"
        thing = {"id": identity, "object": kind, "created": self.now(), "livemode": False, **fields}
        self.things[identity] = thing
        self.kinds[kind].append(thing)
        return thing

    def get(self, kind: str, identity: str | None) -> Thing:
        thing = self.things.get(identity or "")
        if thing is None or thing["object"] != kind:
            raise missing(kind, identity or "")
        return thing

    def all(self, kind: str) -> list[Thing]:
        return list(self.kinds[kind])

    def tell(self, kind: str, thing: Thing) -> None:
        """An event; it keeps how things are now."""
        data = {"object": json.loads(json.dumps(thing))}
        self.add("evt", "event", type=kind, data=data, request=dict(self.request), pending_webhooks=0)

    def page(self, things: Iterable[Thing], page: Page, url: str) -> Thing:
        """The newest first."""
        found = [thing for thing in things if thing["created"] >= page.created.gte][::-1]
        if page.starting_after is not None:
            ids = [thing["id"] for thing in found]
            if page.starting_after not in ids:
                raise missing("starting_after", page.starting_after)
            found = found[ids.index(page.starting_after) + 1 :]
        return {"object": "list", "url": url, "data": found[: page.limit], "has_more": len(found) > page.limit}

    def shown(self, thing: Thing, expand: Iterable[str]) -> Thing:
        """With objects in place of the ids that are to be expanded."""
        for path in expand:
            name, _, rest = path.partition(".")
            value = thing.get(name)
            if isinstance(value, list):
                thing = {**thing, name: [self.shown(each, [rest]) for each in value]}
            elif value in self.things:
                thing = {**thing, name: self.shown(self.things[value], [rest] if rest else [])}
        return thing
