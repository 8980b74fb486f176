"""A test helper that runs the order pipeline with fake services.

Tests get an instance of the helper from the `orderwright_pipeline` fixture.
"""

from time import monotonic
from typing import TYPE_CHECKING
from uuid import uuid4

from orderwright.application.commands.stock import ReceiveStock
from orderwright.domain.process.jobs import Step

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime


class Pipeline:
    """The real pipeline on a temporary database, with fake services. Get one from the fixture `orderwright_pipeline`.

    Attributes:
        client: A `Client` that is connected to the database.
        database_url: The URL of the database.
    """

    def __init__(self, runtime: "Runtime") -> None:
        from orderwright.entrypoints.bootstrap.in_process_pipeline import InProcessPipeline
        from orderwright.entrypoints.client.client import Client

        self._pipeline = InProcessPipeline(runtime)
        self._default_warehouse = runtime.settings.warehouses[0].id
        self.database_url = runtime.maintenance.database_url()
        self.client = Client.from_runtime(runtime, by="test")
        runtime.on_close(self.client.close)

    def receive_stock(self, sku: str, quantity: int, *, warehouse: str | None = None) -> None:
        """Add stock to a warehouse, by default the first one."""
        self.client.execute(ReceiveStock(warehouse or self._default_warehouse, sku, quantity, delivery=uuid4().hex))

    def configure_services(self, **behavior: object) -> None:
        """Change how the fake services respond. For example, `hard_decline_share=1` declines every payment."""
        self._pipeline.services.behave(**behavior)

    def run_until_idle(self, *, deliver: bool = True, timeout: float = 30.0) -> None:
        """Forward the outbox, run all due jobs with their retries, and update the projections.

        Args:
            deliver: If false, shipped parcels stay in transit.
            timeout: The maximum duration in seconds.

        Raises:
            TimeoutError: Work remains after the timeout. The message names a job and its last error.
            AssertionError: A projection failed.
        """
        deadline, paused = monotonic() + timeout, frozenset(() if deliver else [Step.DELIVER])
        while work := self._pipeline.run_once(paused):
            if monotonic() > deadline:
                raise TimeoutError(f"after {timeout:g} s, the pipeline is still processing {work}")
