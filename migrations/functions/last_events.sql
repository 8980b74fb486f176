-- Returns the last event of each stream that has one. See events_of_streams for the planner settings.

CREATE OR REPLACE FUNCTION last_events(streams text[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
    FROM unnest(streams) AS s(name)
    CROSS JOIN LATERAL (SELECT * FROM events own WHERE own.stream = s.name ORDER BY own.version DESC LIMIT 1) AS e;
END $$;
