-- Locks consistency keys until the transaction ends, then reads the streams, including events committed during the
-- wait.

CREATE OR REPLACE FUNCTION lock_and_read(keys text[], streams text[], after integer[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM lock_keys(keys);
    RETURN QUERY SELECT e.* FROM events_of_streams(streams, after) AS e; -- with a snapshot of its own
END $$;
