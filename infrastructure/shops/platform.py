"""The description of a shop platform: everything that shared code needs to know about it.

A description imports its adapter only inside its functions, because other processes import the descriptions too.
"""

import hmac
import time
from base64 import b64encode
from collections.abc import Callable, Sequence
from contextlib import ExitStack

from msgspec import Struct

from orderwright.application.connectors.shops.api import ShopApi
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.webhook_signatures import InvalidSignature


class ShopContext(Struct, frozen=True):
    """The inputs of an adapter, which closes with `exit_stack` and uses `sleep` to wait for the rate limit."""

    name: str
    settings: ShopSettings
    exit_stack: ExitStack
    sleep: Callable[[float], object] = time.sleep


class Platform(Struct, frozen=True, kw_only=True):
    """A platform, which a shop's setting `platform` selects by `name`.

    - `build`: builds the adapter without a request, or raises `Misconfigured`.
    - `webhook_secrets`: returns the secrets with which the shop may sign webhooks. Without any, it has no endpoint.
    - `webhook_problem`: asks the shop whether it still sends the webhooks. If not, returns the problem and its fix.
    - `is_ping`: whether a body is an unsigned test request, which is acknowledged and ignored.
    - `order_in_webhook`: returns the ID of the order in a body, or "" if there is none. Raises `UndecodableMessage`.
    """

    name: str
    build: Callable[[ShopContext], ShopApi]
    signature_header: str
    webhook_secrets: Callable[[ShopSettings], Sequence[str]]
    webhook_problem: Callable[[ShopContext], tuple[str, str] | None] = lambda _context: None
    is_ping: Callable[[bytes], bool] = lambda _body: False
    order_in_webhook: Callable[[bytes], str]

    def verify(self, signature: str, body: bytes, secrets: Sequence[str]) -> None:
        """Raise `InvalidSignature` unless the signature is the body's HMAC-SHA256 in base64, or the body is a ping."""
        expected = [b64encode(hmac.digest(secret.encode(), body, "sha256")) for secret in secrets if secret]
        given = signature.encode(errors="replace")
        if not (self.is_ping(body) or any(hmac.compare_digest(given, each) for each in expected)):
            raise InvalidSignature("the signature does not match the shop's webhook secret")
