"""Pass an order's emails between the shop and Orderwright after the setting `emails` has changed.

Each order's last read says who sends its emails. A worker sends every email that applies and has no result, however old
its cause is. Orderwright therefore records a result for the earlier emails when it becomes the sender. The shop becomes
the sender only once Orderwright has announced what it began to announce.
"""

from msgspec.structs import replace

from orderwright.application.connectors.shops.api import OrderSnapshot, ParcelReport
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.shipments import unreported_parcels
from orderwright.domain.process import OrderView, StepSucceeded, process_stream
from orderwright.domain.process.core.context import after
from orderwright.domain.process.core.job_meanings import SendEmail, Template, encode
from orderwright.domain.process.core.shop_connection import ENDED, ShopOrderRead
from orderwright.domain.process.scheduling.emails import applicable_emails

_LEFT_TO_SHOP = "refused (not_enabled)"  # the stored result of an email that the settings have turned off


def follow_setting(draft: Draft, order: OrderSnapshot, report: ParcelReport | None, *, shop_sends_emails: bool) -> bool:
    """Return whether the shop sends this order's emails from now on. `report` is the next parcel to report."""
    if draft.is_first_read() or draft.last_read.shop_sends_emails == shop_sends_emails:
        return shop_sends_emails
    to_report = set() if order.status in ENDED else set(unreported_parcels(draft))
    if report:  # it may only add a tracking number
        to_report.add(report.number)
    earlier = _unsent_emails_that_the_shop_replaces(draft.initial, draft.last_read)
    if shop_sends_emails:
        return not (earlier or to_report)
    # This read may be the first to see a shipment that the shop has announced. It will not announce an unreported one.
    current = _unsent_emails_that_the_shop_replaces(draft.view, draft.last_read)
    shipped = [email for email in current if email.template is Template.SHIPPED and email.parcel not in to_report]
    others = [email for email in earlier if email.template is not Template.SHIPPED]
    for step, part, ordinal in map(encode, [*shipped, *others]):
        draft.record(StepSucceeded(step=step, part=part, ordinal=ordinal, detail=_LEFT_TO_SHOP, at=draft.context.now))
    return False


def _unsent_emails_that_the_shop_replaces(view: OrderView, read: ShopOrderRead) -> list[SendEmail]:
    """Return the emails without a result that apply only if Orderwright is the sender."""
    always_ours = _applicable_emails(view, replace(read, shop_sends_emails=True))
    finished = view.process.done.union(view.process.failed)
    return [
        email
        for email in _applicable_emails(view, replace(read, shop_sends_emails=False))
        if email not in always_ours and encode(email) not in finished
    ]


def _applicable_emails(view: OrderView, read: ShopOrderRead) -> list[SendEmail]:
    return applicable_emails(after(view, ((process_stream(view.order_id), (read,)),)))
