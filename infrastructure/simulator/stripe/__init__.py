"""A stand-in of Stripe: as much of its API as a fulfillment needs, over HTTP on 127.0.0.1, with its books in memory.

It was written from Stripe's public documentation, shares nothing with the adapter that is tried on it, and is itself tried with Stripe's
own client. Beside the API under `/v1` it has what at Stripe only people and time can do:

    GET, PUT /control             the clock, faults and what the account may do (`Behaviour`)
    POST /customers/{pi or cs}    the customer pays, or shows his bank that it is he: {"payment_method": "pm_card_visa"}

    requests ─► server ─► site (keys, faults, routes) ─► intents, checkout, refunds, people ─► books
                               └► memory (idempotency)
"""
