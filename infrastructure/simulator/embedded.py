"""Run the simulator of external services inside the calling process, with in-memory storage and no HTTP server."""

from collections.abc import Callable
from threading import Lock

from orderwright.infrastructure.simulator.batch_processor import BatchProcessor
from orderwright.infrastructure.simulator.call_types import Call, Reply
from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.router import Request, Router
from orderwright.infrastructure.simulator.settings import Behavior


class EmbeddedSimulator:
    """A thread-safe simulator whose replies depend only on the seed, the clock and the requests.

    `intercept` may replace each call before it runs, to inject an outcome that has no behavior setting.
    """

    def __init__(self, behavior: Behavior, *, seed: int, clock_ms: Callable[[], int]) -> None:
        self.ledger = Ledger(None)
        self.processor = BatchProcessor(self.ledger, seed=seed, behavior=behavior, clock_ms=clock_ms)
        self.intercept: Callable[[Call], Call] = lambda call: call
        self._router = Router(self.processor, self.ledger)
        self._lock = Lock()

    def handle(self, request: Request) -> Reply:
        """Serve a request. Exceptions propagate, because a 500 response would hide them behind a retry."""
        with self._lock:
            call = self._router.route(request)
            return call if isinstance(call, Reply) else self.processor.execute([self.intercept(call)])[0]
