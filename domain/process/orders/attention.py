"""The needs-attention items for customer emails that were rejected."""

from collections.abc import Iterator

from orderwright.domain.outside_text import code_in_words
from orderwright.domain.process.core.attention_item import Item, Kind, dismiss_action
from orderwright.domain.process.core.order_view import OrderView


def failed_email_items(view: OrderView) -> Iterator[Item]:
    for number, code in enumerate(view.process.rejected_emails, 1):
        yield Item(
            kind=Kind.FAILED_EMAIL,
            key=f"email-{number}",
            tag="email rejected",
            problem=f"An email to the customer was rejected ({code_in_words(code)})",
            action="Contact the customer another way, then dismiss this item.",
            actions=(dismiss_action(view, f"email-{number}"),),
        )
