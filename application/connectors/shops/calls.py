"""Pass every request to a shop through that shop's circuit breaker."""

from collections.abc import Callable, Iterable, Iterator
from itertools import count, islice
from typing import TypeVar

from orderwright.application.connectors.shops.api import ShopApi
from orderwright.application.pipeline.breakers.worker_interfaces import Breakers
from orderwright.domain.errors import Transient
from orderwright.domain.process.core.jobs import Job, JobKey, Step

T = TypeVar("T")


class ShopCalls:
    """Runs the calls to one shop. Both methods raise `BreakerOpen` instead of sending a request."""

    def __init__(self, shop: str, api: ShopApi, breakers: Breakers) -> None:
        self.api = api
        self._name = f"shop:{shop}"
        self._breakers = breakers
        self._numbers = count(1)

    def call(self, request: Callable[[], T]) -> T:
        number = next(self._numbers)
        job = Job(JobKey(f"call-{number}", Step.SYNC), attempts=1, epoch=number)  # breakers identify a call by its job
        self._breakers.refresh()
        if self._name in self._breakers.limited():  # such a breaker admits only the calls that it has granted
            self._breakers.grant(self._name, 1)
        self._breakers.admit(self._name, job)
        failure = None
        try:
            return request()
        except Transient as error:
            failure = error
            raise
        finally:
            self._breakers.report(self._name, job, failure, 0.0)  # waiting for the rate limit is not a slow call

    def stream(self, items: Iterable[T], *, size: int = 1) -> Iterator[T]:
        """Yield the items of a lazy listing, as one call per `size` items."""
        rest = iter(items)
        while page := self.call(lambda: list(islice(rest, size))):
            yield from page
