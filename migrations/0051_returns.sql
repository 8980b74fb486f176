-- Orders have a stream of returns. Older processes know neither its events nor the step `return_label`.

CREATE TABLE returns_v1 (
    order_id text COLLATE "C" NOT NULL,
    number integer NOT NULL,
    status text COLLATE "C" NOT NULL,
    position bigint NOT NULL,
    PRIMARY KEY (order_id, number)
);

CREATE INDEX ON returns_v1 (status, position);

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

SELECT end_older_processes();

-- Only this text changes for existing orders, so the read model needs no rebuild.
UPDATE attention_items_v1 SET action = 'Reship it (orderwright parcels reship) or refund it.'
WHERE kind = 'undelivered';
