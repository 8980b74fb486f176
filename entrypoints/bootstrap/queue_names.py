"""The names of the message broker's queues."""

from orderwright.application.ports.messaging import DEAD_QUEUE, INTAKE_QUEUE
from orderwright.domain.process.jobs import Step
from orderwright.infrastructure.messaging.wakeups import queue_of

__all__ = ["DEAD_QUEUE", "INTAKE_QUEUE", "QUEUES"]

QUEUES = (*(queue_of(step) for step in Step), INTAKE_QUEUE)
