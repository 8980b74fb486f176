-- Returns a limited number of events per stock stream after a version. See events_of_streams for the planner settings.

CREATE OR REPLACE FUNCTION events_of_stocks(streams text[], after integer[], most integer) RETURNS TABLE (
    stream text, type text, schema smallint, data text
) LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN QUERY
    SELECT e.stream, e.type, e.schema, e.data::text
    FROM unnest(streams, after) AS s(name, seen)
    CROSS JOIN LATERAL (
        SELECT * FROM events own WHERE own.stream = s.name AND own.version > s.seen ORDER BY own.version LIMIT most) AS e
    ORDER BY e.stream, e.version;
END $$;
