"""An in-memory fake of the parts of the Stripe API that order fulfillment needs, served on 127.0.0.1.

It follows Stripe's public documentation, shares no code with the Stripe adapter, and is tested with Stripe's official
client. Besides the API under `/v1`, it has these control endpoints:

    GET, PUT /control             the clock offset, fault injection and account features
    POST /customers/{pi or cs}    pay or authenticate as the customer: {"payment_method": "pm_card_visa"}
    POST /bank/{pi}               open a dispute: {"amount": 500, "status": "warning_needs_response"}, both optional
    POST /bank/{dp or re}         set the status of a dispute or refund: {"status": "lost"}

Request flow:

    server ─► request_handler ─► routes ─► intents, checkout, refunds, disputes, customers ─► store
                     └► idempotency
"""
