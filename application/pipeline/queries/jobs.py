"""List and count queued jobs. Also find open orders that are stuck because no job is queued to process them."""

from dataclasses import dataclass, replace
from typing import Protocol

from orderwright.application.pipeline.engine.job_queue_repair import StuckOrder, audit
from orderwright.application.pipeline.feed.reader import Progress
from orderwright.application.pipeline.ports.health_queries import JobCounts, JobDiagnosis, OrderDiagnosis
from orderwright.application.pipeline.ports.store import QueryStore
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import JobRow


class _Diagnosis(JobDiagnosis, OrderDiagnosis, Protocol): ...


@dataclass(frozen=True, slots=True, kw_only=True)
class JobQuery:
    store: QueryStore
    diagnosis: _Diagnosis
    policy: Policy

    def find(self, *, order_id: str | None = None, state: str | None = None) -> list[JobRow]:
        return [job for job in self.store.runs(order_id) if state in (None, job.state)]

    def counts(self) -> JobCounts:
        return self.diagnosis.job_counts()

    def stuck_orders(self, on_progress: Progress) -> list[StuckOrder]:
        """Return the open orders that no job will advance. Reads every event."""
        stuck = audit(self.store, self.policy, self.diagnosis.missing, on_progress=on_progress)
        return [replace(order, order_id=decode_id(order.order_id)) for order in stuck]
