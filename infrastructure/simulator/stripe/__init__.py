"""An in-memory fake of the parts of the Stripe API that order fulfillment needs, served on 127.0.0.1.

It follows Stripe's public documentation, shares no code with the Stripe adapter, and is tested with Stripe's official
client. Besides the API under `/v1`, it has two control endpoints:

    GET, PUT /control             the clock offset, fault injection and account features
    POST /customers/{pi or cs}    pay or authenticate as the customer: {"payment_method": "pm_card_visa"}

Request flow:

    server ─► request_handler ─► routes ─► intents, checkout, refunds, disputes, customers ─► store
                     └► idempotency
"""
