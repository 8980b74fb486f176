"""Payment gateway adapter that authorizes, captures, voids and refunds payments through Stripe.

Stripe stores the first response to an idempotency key for 24 hours, even an error, and a retry with that key must send
the same body. The adapter does not use the Stripe SDK, because the SDK retries automatically and does not report
whether a failed call may have reached Stripe.

Comments in this package cite Stripe's documentation by path: /currencies means https://docs.stripe.com/currencies.
"""
