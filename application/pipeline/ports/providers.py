"""The declaration of a provider. Built-in providers use it too, and `orderwright.adapters` makes it public."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, Literal, Protocol

from msgspec import Struct

from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.domain.reconciliation.provider_payments import ProviderPayment
from orderwright.domain.values import Money

Service = Literal["payment", "carrier", "mail", "risk", "warehouse"]


class Options:
    """A provider's own options and secrets, from the table `[providers.NAME]` of the settings.

    To build an adapter in a unit test, pass `Options("name", {"api_key": "..."})`.
    """

    def __init__(self, provider: str, values: Mapping[str, str]) -> None:
        self._provider = provider
        self._values = values

    def get(self, name: str, default: str = "") -> str:
        """Return an option as text. Each call reads an option's file again, so a rotated secret needs no restart."""
        return reload_secret(self._values.get(name, default))

    def require(self, name: str) -> str:
        """Return an option like `get`, or raise `Misconfigured` if it has no value."""
        value = self.get(name)
        if not value:
            variable = f"ORDERWRIGHT_PROVIDER_{self._provider}_{name}".upper()
            raise Misconfigured(f"set `{name}` or `{name}_file` in [providers.{self._provider}], or set {variable}")
        return value


class InvalidPayment(CommandRefused):
    """The provider can never accept this token or amount. The submitter sees `reason`, so omit the token from it."""

    def __init__(self, reason: str, *, field: str = "payment.token") -> None:
        super().__init__(reason, field=field)


class Webhook(Struct, frozen=True, kw_only=True):
    """A provider's notice that something has changed. A worker then asks the adapter for the current state.

    Attributes:
        payment: The reference or checkout token of the payment that has changed.
        key: Instead of `payment`, the idempotency key of the request, such as the purchase of a parcel's label.
        id: The provider's unique ID of the notice, if it has one. Orderwright ignores a repeated ID.
    """

    payment: str = ""
    key: str = ""
    id: str = ""


WebhookParser = Callable[[Mapping[str, str], bytes], Webhook | None]


class PaymentListing(Protocol):
    """Read access to the provider's payments, except those of other installations, for `orderwright reconcile`."""

    def pages(self, since: datetime | None) -> Iterator[Sequence[ProviderPayment]]:
        """Yield the payments created at or after `since`, in pages of any size."""

    def changed_pages(self, since: datetime, references: Collection[str]) -> Iterator[Sequence[ProviderPayment]]:
        """Yield the payments that were created or changed since then, and those with these references, once each."""

    def get(self, reference: str) -> ProviderPayment | None:
        """Fetch one payment, or return None if the provider does not know it."""


class Provider(Struct, frozen=True, kw_only=True):
    """The declaration of a provider. A setting such as `payment_service` names it as `package.module:NAME`.

    Attributes:
        name: Lowercase letters and digits. It names the table `[providers.NAME]` and the path `/webhooks/NAME`.
        service: The type of service, which determines the adapter's interface.
        build: Returns a new, thread-safe adapter. If the adapter has the method `mode()`, it must return "test" or
            "live". If it has `close()`, Orderwright calls that when it no longer needs the adapter.
        checkout_prefixes: The prefixes of the tokens that name one payment made at the checkout. `("",)` matches every
            token. Prefixes require a `PaymentReader` and the setting `sync_payments`. A payment provider must state
            this field, as `()` if it charges only saved cards.
        validate: Receives the amount and token of each submitted order, and raises `InvalidPayment` to reject it. It
            must make no request.
        webhooks: Returns the parser of the provider's webhooks, or None to accept none. The parser receives the
            headers, with lowercase names, and the body. It raises `InvalidSignature`, or returns None to ignore one.
        listing: Receives the adapter and returns its `PaymentListing`. It requires the setting `sync_payments`.
        test_payment: Pays at a test checkout for `services check`. It receives the adapter, the amount and whether to
            capture at once. It returns the token, or None if the provider has no such payments.
        account_options: The options that identify the account, such as `("url", "merchant_id")`. Each must be set.
            Workers assume that the account is the same while these are unchanged. By default, every option counts.
    """

    name: str
    service: Service
    build: Callable[[Options], Any]
    checkout_prefixes: tuple[str, ...] | None = None
    validate: Callable[[Money, str], object] | None = None
    webhooks: Callable[[Options], WebhookParser | None] | None = None
    listing: Callable[[Any], PaymentListing] | None = None
    test_payment: Callable[[Any, Money, bool], str | None] | None = None
    account_options: tuple[str, ...] = ()
