"""An operator's confirmation of a dead letter after a restore."""

from msgspec import structs

from orderwright.application.pipeline.engine.append_requests import build_append_request
from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.ports.store import Meta
from orderwright.domain import process


def confirm(shop, job):
    """Retry a dead letter, as `dlq retry` does."""
    key = next(run.key for run in shop.store.runs() if str(run.key) == job)
    event = process.StepRetried(
        step=key.step, part=key.part, ordinal=key.ordinal, by="test", note="", at=shop.clock.now
    )
    stream, before = process.process_stream(key.order_id), LoadedOrder.of(shop.view(key.order_id), shop.policy)
    after = LoadedOrder.of(process.extend(before.view, stream, [event]), shop.policy)
    request = build_append_request(before, after, [(stream, event)], Meta(command_id=f"retry:{job}"), {})
    shop.store.append([structs.replace(request, dropped=[key])])
    shop.store.enqueue_missing(after.desired_jobs.values())
    shop.work()
