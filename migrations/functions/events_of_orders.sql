-- Returns all events of each order in append order. See events_of_streams for the planner settings.

CREATE OR REPLACE FUNCTION events_of_orders(orders text[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
    FROM unnest(orders) AS o(id)
    CROSS JOIN LATERAL (
        SELECT * FROM events own
        WHERE own.stream = ANY (ARRAY['order-' || o.id, 'payment-' || o.id, 'process-' || o.id, 'returns-' || o.id])
        UNION ALL
        SELECT * FROM events parcel
        WHERE parcel.stream > 'fulfillment-' || o.id || '+' AND parcel.stream < 'fulfillment-' || o.id || ','
    ) AS e
    ORDER BY e.position;
END $$;
