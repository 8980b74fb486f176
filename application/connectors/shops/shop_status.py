"""Assess each shop for `doctor` and the dashboard, from the stored progress and without a request to the shop."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.breakers.operator_actions import BreakerView
from orderwright.application.pipeline.ports.shop_store import ShopHealth
from orderwright.application.pipeline.queries.display_formatting import format_duration
from orderwright.application.pipeline.settings.shop_settings import ShopSettings

CHECK_PREFIX = "shop:"
"""Starts the name of a shop's check. With a space, a shop named `orders` would clash with the check `shop orders`."""
MISSED_INTERVALS = 3
PASS_S = 120.0
"""A shop is behind once `MISSED_INTERVALS` and this time for the pass itself have passed."""
_CHECK_PROCESS = "check that `orderwright shop-sync` is running with the current settings, and read its log"


class ShopStatus(NamedTuple):
    """A shop's progress and its `doctor` finding. `health` is None until the shop has a start date."""

    name: str
    health: ShopHealth | None
    finding: Finding


def lagging_shops(settings: Mapping[str, ShopSettings], health: Sequence[ShopHealth]) -> list[ShopHealth]:
    """Return the connected shops whose last read is so old that their orders may have changed unnoticed."""
    return [shop for shop in health if _is_behind(settings.get(shop.name), shop)]


def statuses(
    settings: Mapping[str, ShopSettings], health: Sequence[ShopHealth], breakers: Sequence[BreakerView], now: datetime
) -> list[ShopStatus]:
    """Assess each shop that is configured or connected. The needs-attention list reports problems of single orders."""
    connected = {shop.name: shop for shop in health}
    blocked = {breaker.dependency for breaker in breakers if breaker.state in {State.OPEN, State.HALF_OPEN}}
    result = []
    for name in sorted(settings.keys() | connected.keys()):
        shop = connected.get(name)
        problems = list(_problems(name, settings.get(name), shop, now, is_blocked=f"shop:{name}" in blocked))
        finding = Finding(
            check=CHECK_PREFIX + name,
            state="warn" if problems else "ok",
            why="; ".join(why for why, _ in problems) or "up to date",
            fix=problems[0][1] if problems else "",
        )
        result.append(ShopStatus(name, shop, finding))
    return result


def _problems(
    name: str, settings: ShopSettings | None, health: ShopHealth | None, now: datetime, *, is_blocked: bool
) -> Iterator[tuple[str, str]]:
    """Yield each problem with its fix, the root cause first."""
    if health is None:
        yield (
            "the shop has no start date, so no orders are imported",
            f"preview with `orderwright shops sync {name} --since DATE --dry-run`, then repeat it without `--dry-run`",
        )
        return
    if settings is None:
        yield (
            "the shop is connected, but not in the `shops` setting",
            f"if you removed it, run `orderwright shops disconnect {name}`; otherwise give this process the setting",
        )
        return
    check = f"run `orderwright shops check {name}`"
    if health.error:
        yield f"the last pass failed: {health.error}", f"{check}; if it passes, {_CHECK_PROCESS}"
    if is_blocked:
        yield "its circuit breaker is open", f"see the breaker shop:{name} in `orderwright attention list`"
    if _is_behind(settings, health):
        backlog = f", with {health.backlog} order(s) to read" if health.backlog else ""
        yield f"synchronization is {format_duration(health.lag_s)} behind{backlog}", _CHECK_PROCESS
    problem = _stock_problem(settings, health, now) if settings.publish_stock else ""
    if problem:
        yield problem, check if health.stock_error else _CHECK_PROCESS


def _is_behind(settings: ShopSettings | None, health: ShopHealth) -> bool:
    """A shop without settings gets the default interval, because another process may still read it."""
    poll_s: float = settings.poll_s if settings else ShopSettings.model_fields["poll_s"].default
    return health.lag_s > MISSED_INTERVALS * poll_s + PASS_S


def _stock_problem(settings: ShopSettings, health: ShopHealth, now: datetime) -> str:
    if health.stock_error or health.stock_published_at is None:
        return health.stock_error or "stock has not been published yet"
    age_s = (now - health.stock_published_at).total_seconds()
    is_stale = age_s > MISSED_INTERVALS * max(settings.stock_interval_s, settings.poll_s) + PASS_S
    return f"stock was last published {format_duration(age_s)} ago" if is_stale else ""
