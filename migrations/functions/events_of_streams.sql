-- Returns each stream's events after a given version.
--
-- The settings force an index lookup per stream. Without statistics, or with a plan cached while the table was small,
-- the planner would scan the whole table for every batch. Its estimates would also trigger JIT compilation, which takes
-- longer than the query.

CREATE OR REPLACE FUNCTION events_of_streams(streams text[], after integer[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
    FROM unnest(streams, after) AS s(name, seen)
    CROSS JOIN LATERAL (SELECT * FROM events own WHERE own.stream = s.name AND own.version > s.seen ORDER BY own.version) AS e
    ORDER BY e.stream, e.version;
END $$;
