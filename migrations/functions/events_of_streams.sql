-- The events of each stream behind a version, stream by stream.
--
-- Every stream is looked up in the index, however many there are and whatever the planner believes: it thinks of a table without statistics
-- that each stream has a large part of it, and keeps plans that it made while the table was small. Then it would read the whole table for
-- every batch. Its estimates are also high enough to have such a plan compiled (jit), which takes longer than to run it.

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
