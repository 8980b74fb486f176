"""The simulator without a server: the same routes and rules on an in-memory ledger."""

from collections.abc import Callable
from threading import Lock

from orderwright.infrastructure.simulator.batch_processor import BatchProcessor
from orderwright.infrastructure.simulator.behaviour import Behaviour
from orderwright.infrastructure.simulator.calls import Call, Reply
from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.router import Request, Router


class EmbeddedSimulator:
    """Thread-safe. Replies depend only on the seed, the clock and the requests.

    `intercept` may replace each call before it runs, to inject an outcome that `Behaviour` has no setting for.
    """

    def __init__(self, behaviour: Behaviour, *, seed: int, clock_ms: Callable[[], int]) -> None:
        self.ledger = Ledger(None)
        self.processor = BatchProcessor(self.ledger, seed=seed, behaviour=behaviour, clock_ms=clock_ms)
        self.intercept: Callable[[Call], Call] = lambda call: call
        self._router = Router(self.processor, self.ledger)
        self._lock = Lock()

    def handle(self, request: Request) -> Reply:
        """Unlike the server, this lets an exception reach the caller: a status 500 would hide it behind a retry."""
        with self._lock:
            call = self._router.open(request)
            return call if isinstance(call, Reply) else self.processor.execute([self.intercept(call)])[0]
