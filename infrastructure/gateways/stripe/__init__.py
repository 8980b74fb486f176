"""Stripe payment gateway adapter.

    authorize               verify and tag a payment made at checkout (`checkout_payments`), or authorize a saved
                            payment method off-session (`saved_payment_methods`)
    capture, void, refund   one API call each; a non-final capture and a void first retrieve the PaymentIntent
    inquire                 find an operation by the metadata that it left on Stripe objects (`metadata`)

Stripe stores the first response to an idempotency key for 24 hours, even an error. A request body must therefore depend
only on the request and never change. The Stripe SDK is not used, because it retries automatically and does not report
whether a failed call may have reached Stripe.

Paths such as /currencies in this package refer to pages on https://docs.stripe.com.
"""

from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway, stripe_gateway

__all__ = ["StripeGateway", "stripe_gateway"]
