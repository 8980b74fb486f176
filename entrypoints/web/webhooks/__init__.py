"""What outside services tell us by themselves, over HTTP.

    Stripe ─► /hooks/stripe   ─┐  signature, then the hint is kept, then answered
    yours  ─► /hooks/services ─┴► doors ─► hints ─► following ─► the thing is looked at again, its order goes on now

Nothing depends on a hint: whatever one tells is also asked about from time to time, but for refunds that bounce.
"""

from typing import TYPE_CHECKING

from orderwright.application.ports.webhooks import WebhookEvent
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.inbox_role import inbox_processor
from orderwright.entrypoints.web.webhooks.endpoints import Endpoint, application, service_endpoint, stripe_endpoint
from orderwright.workers.webhooks.inbox import InboxProcessor

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

__all__ = ["hooks"]


def hooks(runtime: Runtime) -> tuple["WSGIApplication", InboxProcessor]:
    """The doors that there are secrets for, and who follows what comes in. Raises `Misconfigured` if there is none."""
    doors: dict[str, Endpoint] = {}
    if (stripe := runtime.hints.of_stripe()) is not None:
        doors["/stripe"] = stripe_endpoint(*stripe)
    if (secrets := runtime.hints.of_services()) is not None:
        doors["/services"] = service_endpoint(secrets)
    if not doors:
        raise Misconfigured(
            "hooks need stripe_webhook_secret or service_token, by which senders are known (docs/how-to/webhooks.md)"
        )
    kept, follower = runtime.hints.kept(), inbox_processor(runtime)

    def keep(hint: WebhookEvent) -> None:
        kept.keep(hint)
        follower.wake()

    return application(doors, keep), follower
