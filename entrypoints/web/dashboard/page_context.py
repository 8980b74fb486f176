"""The parts of the program that pages share; each is made when it is first wanted, and lives as long as the runtime.

What costs more than a look at some rows is asked seldom, however many people watch.
"""

import time
from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING, Generic, TypeVar

from orderwright.application.doctor.planning import Stall, stall
from orderwright.entrypoints.bootstrap.web_users import WebUsers, web_users

if TYPE_CHECKING:
    from orderwright.application.breakers.control import BreakerControl, BreakerView
    from orderwright.application.commands.handler import CommandHandler
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.settings.editor import SettingsEditor
    from orderwright.domain.process.runs import StepWork
    from orderwright.entrypoints.bootstrap import Runtime

SELDOM_S, OFTEN_S = 10.0, 2.0
BEHIND_S = 10.0
"""A projector that runs is behind by moments."""
T = TypeVar("T")


class TtlCache(Generic[T]):
    """An answer that is good for some seconds."""

    def __init__(self, good_for_s: float, ask: Callable[[], T]) -> None:
        self._good_for_s = good_for_s
        self._ask = ask
        self._known: tuple[float, T] | None = None

    def __call__(self) -> T:
        if self._known is None or time.monotonic() >= self._known[0]:
            self._known = time.monotonic() + self._good_for_s, self._ask()
        return self._known[1]


class PageContext:
    """Used by many threads.

    `stall`: why no order gets its plan. `behind_s`: how old what the lists say is, if that is worth a word.
    """

    def __init__(self, runtime: "Runtime") -> None:
        self.runtime = runtime
        self.stall: TtlCache[Stall | None] = TtlCache(SELDOM_S, lambda: stall(runtime))
        self.behind_s: TtlCache[float] = TtlCache(SELDOM_S, self._behind_s)
        self.steps: TtlCache[list[StepWork]] = TtlCache(OFTEN_S, lambda: runtime.storage.store().by_step())
        self.services: TtlCache[list[BreakerView]] = TtlCache(OFTEN_S, self._services)

    @cached_property
    def users(self) -> WebUsers:
        """Who may come in."""
        return web_users(self.runtime)

    @cached_property
    def handler(self) -> "CommandHandler":
        """Decides about orders."""
        return self.runtime.handler()

    @cached_property
    def review(self) -> "DeadLetterManager":
        """Decides about dead letters."""
        return self.runtime.review()

    @cached_property
    def breakers(self) -> "BreakerControl":
        """Whom we call now."""
        return self.runtime.breaking.control()

    @cached_property
    def settings(self) -> "SettingsEditor":
        """What may change while all runs."""
        return self.runtime.live.changes()

    def _services(self) -> "list[BreakerView]":
        return self.breakers.view()

    def _behind_s(self) -> float:
        lag_s = max(model.lag_s for model in self.runtime.storage.projections().status())
        return lag_s if lag_s > BEHIND_S else 0.0
