"""Import the provider that a setting names as `package.module:name`, and describe it like a built-in one."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from numbers import Number
from typing import Any
from uuid import uuid4

from orderwright.application.pipeline.ports.incoming_webhooks import IDEMPOTENCY_KEY_PATTERN, SERVICES, WebhookEvent
from orderwright.application.pipeline.ports.providers import (
    Options,
    PaymentListing,
    Provider,
    Service,
    Webhook,
    WebhookParser,
)
from orderwright.application.pipeline.settings.startup_settings import PROVIDER_NAME, Settings
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.import_errors import describe_import_error
from orderwright.application.support.user_calls.adapter_proxy import AdapterProxy
from orderwright.application.support.user_calls.calls import call_user_code
from orderwright.application.support.user_code import import_object
from orderwright.domain.errors import CommandRefused, Misconfigured, OrderwrightError, UndecodableMessage
from orderwright.domain.outside_results import check_result
from orderwright.domain.reconciliation.provider_payments import ProviderPayment
from orderwright.domain.streams import order_of_key
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.pagination import PageLimit
from orderwright.infrastructure.gateways.provider import AdapterContext, EventParser, ProviderDescription

log = get_logger()

_MAX_ID_LENGTH = 1000
_LISTED_PAYMENT = {"reference": str, "currency": str, "captured": Number, "refunded": Number}


def describe(service: Service, path: str) -> ProviderDescription:
    """Import a `Provider`, or a factory without arguments, which declares nothing. Raises `Misconfigured`."""
    with _loading(service, path):
        target = import_object(path)
    if isinstance(target, Provider):
        declared = target
    else:
        declared = Provider(name="custom", service=service, build=lambda _options: target())
    _check_declaration(declared, service, path)
    if declared is target and service == "payment" and declared.checkout_prefixes is None:
        raise Misconfigured(
            f"payment_service: {path} must state `checkout_prefixes`, so that workers can refund a cancelled prepaid "
            "order. List the prefixes of the tokens that name a checkout payment, or use `()` for saved cards only"
        )

    def build(context: AdapterContext) -> Any:  # noqa: ANN401 - an adapter
        with _loading(service, path):
            return AdapterProxy(declared.build(_options(declared.name, context.settings)))

    def webhooks(settings: Settings) -> EventParser | None:
        with _loading(service, path):
            parse = declared.webhooks(_options(declared.name, settings)) if declared.webhooks else None
        return partial(_parse_webhook, declared.name, parse) if parse else None

    def open_listing(listing: Callable[[Any], PaymentListing], proxy: AdapterProxy) -> PaymentListing:
        with _loading(service, path):
            return _CheckedListing(listing, proxy)

    return ProviderDescription(
        name=declared.name,
        service=service,
        build=build,
        checkout_prefixes=declared.checkout_prefixes,
        validate=partial(_validate, declared.validate) if declared.validate else None,
        webhooks=webhooks,
        initial_settings={"sync_payments": True} if declared.checkout_prefixes or declared.listing else {},
        listing=partial(open_listing, declared.listing) if declared.listing else None,
        test_payment=partial(_with_own_adapter, declared.test_payment) if declared.test_payment else None,
        account=partial(_account, declared),
        may_share_adapter=declared is not target,
    )


class _CheckedListing:
    """A custom `PaymentListing` whose results are checked and whose lists end."""

    def __init__(self, listing: Callable[[Any], PaymentListing], proxy: AdapterProxy) -> None:
        self._listing = listing(proxy.__wrapped__)
        self._name = type(self._listing).__name__

    def pages(self, since: datetime | None) -> Iterator[Sequence[ProviderPayment]]:
        return _checked_pages(self._listing.pages(since), f"{self._name}.pages")

    def changed_pages(self, since: datetime, references: Collection[str]) -> Iterator[Sequence[ProviderPayment]]:
        return _checked_pages(self._listing.changed_pages(since, references), f"{self._name}.changed_pages")

    def get(self, reference: str) -> ProviderPayment | None:
        payment = self._listing.get(reference)
        if payment:
            check_result(payment, _LISTED_PAYMENT, method=f"{self._name}.get")
        return payment


def _checked_pages(pages: Iterable[Sequence[ProviderPayment]], method: str) -> Iterator[Sequence[ProviderPayment]]:
    check_result(pages, Iterable, method=method)
    limit = PageLimit(method)
    for page in pages:
        check_result(page, Collection, method=method)
        check_result(page, [_LISTED_PAYMENT], method=method)
        limit.count(tuple(payment.reference for payment in page) or None, is_empty=not page)
        yield page


@contextmanager
def _loading(service: str, path: str) -> Iterator[None]:
    try:
        yield
    except (Exception, SystemExit) as error:  # third-party code can raise anything
        reason = str(error) if isinstance(error, Misconfigured) else describe_import_error(error)
        raise Misconfigured(f"{service}_service: {path} cannot be loaded: {reason}") from error


def _check_declaration(declared: Provider, service: str, path: str) -> None:
    if declared.service != service:
        raise Misconfigured(f"{service}_service: {path} declares the service `{declared.service}`")
    if not re.fullmatch(PROVIDER_NAME, declared.name):
        raise Misconfigured(f"{service}_service: the name of {path} must consist of lowercase letters and digits")
    if not isinstance(declared.checkout_prefixes, tuple | None):
        raise Misconfigured(f"{service}_service: the `checkout_prefixes` of {path} must be a tuple")


def _options(name: str, settings: Settings) -> Options:
    return Options(name, {key: value.get_secret_value() for key, value in settings.providers.get(name, {}).items()})


def _account(declared: Provider, settings: Settings) -> tuple[str, ...]:
    for key in declared.account_options:  # a misspelled name must not hide a change of account
        _options(declared.name, settings).require(key)
    options = settings.providers.get(declared.name, {})
    return tuple(options[key].get_secret_value() for key in sorted(declared.account_options or options))


def _with_own_adapter(function: Callable[..., Any], proxy: AdapterProxy, *arguments: object) -> Any:  # noqa: ANN401
    return function(proxy.__wrapped__, *arguments)


def _validate(validate: Callable[[Money, str], object], amount: Money, token: str) -> None:
    """Accept the order if the validation itself fails, because the customer may have paid."""
    try:
        call_user_code(partial(validate, amount, token), name="validate", expected=CommandRefused)
    except CommandRefused:
        raise
    except Exception as error:  # noqa: BLE001 - its message may quote the token
        log.warning("the provider's `validate` failed, so the token was not checked", reason=type(error).__name__)


def _parse_webhook(name: str, parse: WebhookParser, headers: Mapping[str, str], body: bytes) -> WebhookEvent | None:
    try:
        # Anyone can send a malformed request, so its stack frames must not fill the log.
        webhook = call_user_code(partial(parse, headers, body), name="webhooks", expected=Exception)
        return None if webhook is None else _to_event(name, webhook)
    except OrderwrightError:
        raise
    except Exception as error:  # noqa: BLE001 - its message may quote the body
        raise UndecodableMessage(f"the provider's parser raised {type(error).__name__}") from None


def _to_event(name: str, webhook: Webhook) -> WebhookEvent | None:
    for text in (webhook.payment, webhook.key, webhook.id):
        if not (text.isprintable() and len(text.encode()) <= _MAX_ID_LENGTH):
            raise UndecodableMessage(f"each ID in a webhook must be printable text of at most {_MAX_ID_LENGTH} bytes")
    event_id = webhook.id or uuid4().hex
    if webhook.payment:
        return WebhookEvent(service=name, id=event_id, kind="webhook", about=webhook.payment, payment=webhook.payment)
    if not re.fullmatch(IDEMPOTENCY_KEY_PATTERN, webhook.key):
        return None  # another application that shares the account made the request
    order_id = order_of_key(webhook.key)
    return WebhookEvent(
        service=SERVICES, id=f"{name}:{event_id}", kind="look_again", about=webhook.key, order_id=order_id
    )
