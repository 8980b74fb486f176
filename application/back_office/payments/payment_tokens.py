"""Encrypt the payment tokens that commands add to an order, and refuse a charge that is impossible."""

from orderwright.application.pipeline.commands.command import CommandContext
from orderwright.domain.errors import CommandRefused
from orderwright.domain.personal import parse_stored_token
from orderwright.domain.process import OrderView

_ERASED = (
    "the customer's personal data was erased or is being erased, so Orderwright has no payment token to charge and "
    "cannot store another; bill the customer another way and record it as paid elsewhere, or write off the amount"
)


def stored_token(token: str, view: OrderView, context: CommandContext) -> str:
    """Encrypt the token, unless the order has it unencrypted from an earlier release, so that the two stay equal."""
    owner = view.placed.person.owner  # whose key encrypts the order's data; empty if that data is unencrypted
    if not (token and owner and context.key_store) or token in view.order.payment_tokens():
        return token
    key = context.key_store.key(owner)
    if key is None:
        raise CommandRefused(_ERASED, code="personal_data_erased")
    return key.encrypt_token(token)


def require_token(view: OrderView, context: CommandContext) -> None:
    """Refuse a charge if the order's payment token is encrypted with a key that is destroyed or withdrawn."""
    token = view.order.payment_token or view.placed.payment_token
    if context.key_store and not context.key_store.is_usable(parse_stored_token(token).owner):
        raise CommandRefused(_ERASED, code="personal_data_erased")


def require_gateway(context: CommandContext, *, field: str) -> None:
    """Refuse a charge or a new payment token if the shop has no payment service."""
    if not context.policy.has_gateway:
        raise CommandRefused(
            "Orderwright cannot charge the customer, because `payment_service` is `none`; take the payment in the shop, "
            "and record it as paid elsewhere",
            field=field,
        )
