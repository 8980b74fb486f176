-- Takes consistency keys until the end of the transaction, then reads what was committed in these streams before the keys were granted.

CREATE OR REPLACE FUNCTION lock_and_read(keys text[], streams text[], after integer[]) RETURNS TABLE (
    "position" bigint, stream text, version integer, type text, schema smallint, data text, meta text, recorded_at timestamptz
) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM lock_keys(keys);
    RETURN QUERY SELECT e.* FROM events_of_streams(streams, after) AS e; -- with a snapshot of its own
END $$;
