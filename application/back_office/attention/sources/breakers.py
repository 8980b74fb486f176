"""The services whose circuit breaker is open or overridden, or whose calls all fail, and the shops that are not read."""

from collections.abc import Iterator, Mapping
from datetime import timedelta

from orderwright.application.back_office.attention.source import AttentionItem, Source
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.breakers.operator_actions import BreakerControl, BreakerView
from orderwright.application.pipeline.ports.shop_store import ShopHealth
from orderwright.application.pipeline.projections.attention_rows import PageRequest
from orderwright.application.pipeline.queries.display_formatting import describe_service, format_duration
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import (
    Action,
    ActionName,
    Kind,
)
from orderwright.domain.text import Text


class Breakers(Source):
    """These items precede all others, because one service can be the cause of many problems."""

    kinds = frozenset({Kind.BREAKER})
    is_pinned = True

    def page(self, _request: PageRequest) -> list[AttentionItem]:
        breakers = self.context.breakers()
        items = {item.key: item for item in (*_breaker_items(breakers), *_outage_items(breakers))}
        for shop in self.context.lagging_shops():
            item = self._lag_item(shop)
            # A breaker's item names the cause of the lag, unless the shop has left the settings.
            if item.key not in items or shop.name not in self.context.configured_shops:
                items[item.key] = item
        return list(items.values())

    def counts(self) -> Mapping[Kind, int]:
        breakers = self.context.breakers()
        tripped = {breaker.dependency for breaker in breakers.tripped_or_forced()}
        lagging = {f"shop:{shop.name}" for shop in self.context.lagging_shops()}
        return {Kind.BREAKER: len(tripped | lagging) + len(breakers.outages())}

    def _lag_item(self, shop: ShopHealth) -> AttentionItem:
        """Describe a lagging shop. Its item has the key of the breaker's item, and outlasts that item."""
        age = f"last read {format_duration(shop.lag_s)} ago"
        if shop.name in self.context.configured_shops:
            remedy = Action(ActionName.SYNC_SHOP, service=shop.name)
            advice = "Check that the shop responds, and that the process shop-sync is running."
            detail = f"closed, but the shop was {age}"
        else:
            remedy = Action(ActionName.DISCONNECT_SHOP, service=shop.name)
            advice = "Add the shop to the settings again, or disconnect it if you no longer use it."
            detail = f"the shop is not in the settings, and was {age}"
        return AttentionItem(
            kind=Kind.BREAKER,
            key=f"shop:{shop.name}",
            problem=f"The shop {shop.name} was {age}, so its orders may be out of date",
            action=advice,
            actions=(remedy,),
            command=remedy.command,
            since=self.context.now() - timedelta(seconds=shop.lag_s),
            detail=detail,
        )


def _outage_items(breakers: BreakerControl) -> Iterator[AttentionItem]:
    for name, outage in breakers.outages().items():
        service = _service_name(name)
        show = Action(ActionName.SHOW_ORDER, outage.order_id)
        waiting = f"{outage.error}; {format_count(outage.jobs, 'job')} waiting"
        yield AttentionItem(
            kind=Kind.BREAKER,
            key=name,
            problem=Text(f"All calls to {service} have failed since ", outage.since, f": {waiting}"),
            action=f"Check {service} and this order; Orderwright retries automatically.",
            actions=(show,),
            command=show.command,
            since=outage.since,
            order_id=decode_id(outage.order_id),
            detail=Text("closed, but all calls have failed since ", outage.since, f": {waiting}"),
        )


def _breaker_items(breakers: BreakerControl) -> Iterator[AttentionItem]:
    for breaker in breakers.tripped_or_forced():
        name = breaker.dependency
        operator = next((change.who for change in breakers.history(name, 1)), "")
        prefix, _, subject = name.partition(":")
        service = _service_name(name)
        advice = f"Check {service}; the breaker closes automatically when it recovers."
        state = _describe(breaker, operator)
        end = Action(ActionName.END_BREAKER_OVERRIDE, service=name)
        if breaker.forced:
            advice = "Return the breaker to automatic control."
            actions = [end]
        elif breaker.held_until:
            advice = f"Wait for the end of the pause, or end it now if {service} accepts calls again."
            actions = [Action(ActionName.SHOW_BREAKER, service=name), end]
        elif prefix == "shop":
            actions = [Action(ActionName.CHECK_SHOP, service=subject)]
        else:
            actions = [Action(ActionName.SHOW_BREAKER, service=name)]
            if outage := breakers.outage(name):  # only an order can decrypt the error's message
                advice += f" The order {decode_id(outage.order_id)} shows the full error."
                actions.append(Action(ActionName.SHOW_ORDER, outage.order_id))
                if breaker.state is State.HALF_OPEN:  # its own reason is only that the open timeout elapsed
                    state = Text(state, f"; the calls fail with {outage.error}")
            elif breaker.state is State.RECOVERING:
                advice = (
                    f"Wait while Orderwright sends the backlog to {service} at a limited rate. "
                    "The breaker closes when the backlog is empty."
                )
        yield AttentionItem(
            kind=Kind.BREAKER,
            key=name,
            problem=Text(f"The {name} breaker is ", state),
            action=advice,
            actions=tuple(actions),
            command=(end if breaker.held_until else actions[0]).command,
            since=breaker.since,
            detail=state,
        )


def _service_name(dependency: str) -> str:
    return describe_service(dependency) if ":" in dependency else f"the {dependency} service"


def _describe(breaker: BreakerView, operator: str) -> str:
    """Describe a breaker's state, who set it and why, and how many jobs it blocks."""
    state = f"{'forced ' if breaker.forced else ''}{breaker.state.value.replace('_', '-')}"
    since = Text(" since ", breaker.since) if breaker.since else ""
    until = Text(" until ", breaker.forced_until) if breaker.forced_until else ""
    by = f" by {operator}" if operator else ""
    jobs = format_count(breaker.waiting, "job")
    waiting = "" if breaker.dependency.startswith("shop:") else f"; {jobs} waiting"  # a shop has none
    if breaker.held_until:
        return Text("paused until ", breaker.held_until, f" at the service's request: {breaker.why}{waiting}")
    return Text(state, since, until, f"{by}: {breaker.why}{waiting}")
