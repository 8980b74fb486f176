-- Returns the PaymentIntent or Checkout Session that an event names, or NULL. Saved payment methods do not count,
-- because they can pay for many orders.

CREATE OR REPLACE FUNCTION payment_in_event(type text, data jsonb) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT substring(
        data ->> CASE type
            WHEN 'OrderPlaced' THEN 'payment_token'
            WHEN 'PaymentTokenChanged' THEN 'token'
            WHEN 'Authorized' THEN 'reference'
        END
        FROM '^(?:pi|cs)_.+')
$$;
