"""An in-memory fake of the parts of the Stripe API that order fulfillment needs, served on 127.0.0.1.

It follows Stripe's public documentation, shares no code with the Stripe adapter, and is tested with Stripe's official
client. Besides the API under `/v1`, it has these control endpoints:

    GET, PUT /control      read or set the simulated clock, injected faults and account features
    POST /customers/{id}   pay a PaymentIntent or Checkout Session as the customer: {"payment_method": "pm_card_visa"}
    POST /bank/{id}        with a PaymentIntent ID, open a dispute; the JSON fields "amount" and "status" are optional
    POST /bank/{id}        with a dispute or refund ID, set its status: {"status": "lost"}
"""
