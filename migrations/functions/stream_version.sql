-- Returns a stream's current version, or 0 if it does not exist.

CREATE OR REPLACE FUNCTION stream_version(of_stream text) RETURNS integer LANGUAGE sql STABLE AS $$
    SELECT coalesce((SELECT e.version FROM events e WHERE e.stream = of_stream ORDER BY e.version DESC LIMIT 1), 0)
$$;
