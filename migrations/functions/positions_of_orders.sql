-- Returns the position of each order's latest event, or 0. The streams are those of events_of_orders. See
-- events_of_streams for the planner settings. `+ 0` keeps the planner from searching the whole log backward.

CREATE OR REPLACE FUNCTION positions_of_orders(orders text[]) RETURNS TABLE (order_id text, "position" bigint)
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT o.id, greatest(0,
        (SELECT max(own.position + 0) FROM events own
         WHERE own.stream = ANY (ARRAY['order-' || o.id, 'payment-' || o.id, 'process-' || o.id, 'returns-' || o.id])),
        (SELECT max(parcel.position + 0) FROM events parcel
         WHERE parcel.stream > 'fulfillment-' || o.id || '+' AND parcel.stream < 'fulfillment-' || o.id || ','))
    FROM unnest(orders) AS o(id);
END $$;
