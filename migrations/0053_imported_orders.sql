-- Looks up earlier imports of an order, so that a changed ID prefix does not ship the order again.

-- An interrupted CREATE INDEX CONCURRENTLY leaves an invalid index, which IF NOT EXISTS does not rebuild.
DO $$ BEGIN
    IF NOT (SELECT indisvalid FROM pg_index WHERE indexrelid = 'events_by_shop_order_number'::regclass) THEN
        REINDEX INDEX events_by_shop_order_number;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION imported_orders(numbers text[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
    FROM unnest(numbers) AS n(number)
    CROSS JOIN LATERAL (
        SELECT * FROM events placed
        WHERE placed.type = 'OrderPlaced' AND (placed.data ->> 'shop_order_number') COLLATE "C" = n.number
        OFFSET 0 -- forces one index lookup per number
    ) AS e
    ORDER BY e.position;
END $$;
