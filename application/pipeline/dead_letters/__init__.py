"""Dead-letter queue (DLQ) management: inspect, retry, edit, discard, restore and resolve failed jobs and messages."""

from orderwright.application.pipeline.dead_letters.bulk_actions import Redrive, RedriveProgress
from orderwright.application.pipeline.dead_letters.decisions import Outcome
from orderwright.application.pipeline.dead_letters.filters import parse_filter
from orderwright.application.pipeline.dead_letters.manager import DeadLetterManager

__all__ = ["DeadLetterManager", "Outcome", "Redrive", "RedriveProgress", "parse_filter"]
