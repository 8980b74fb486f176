"""Encrypt the payment tokens that commands add to an order."""

from orderwright.application.commands.command import CommandContext
from orderwright.application.ports.encryption import ERASED
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.context import require_placed


def stored_token(token: str, view: OrderView, context: CommandContext) -> str:
    """Return the token as the order stores it. One that an earlier release stored unencrypted must still equal it."""
    owner = require_placed(view).person.owner
    if not (token and owner and context.key_store) or token in view.order.payment_tokens():
        return token
    key = context.key_store.key(owner)
    return key.encrypt_token(token) if key else ERASED
