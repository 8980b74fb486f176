-- Takes consistency keys until the end of the transaction, in the order of their hashes, so that no two takers wait for each other.
--
-- A server has room for so many locks of all transactions together, and an order of ten thousand lines needs a lock for each article and
-- warehouse. Whoever would take more than half of the room takes one lock instead that keeps everybody else out: the others share it.

CREATE OR REPLACE FUNCTION lock_keys(keys text[]) RETURNS void LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    IF cardinality(keys) > 1000 AND cardinality(keys) >
        current_setting('max_locks_per_transaction')::integer * current_setting('max_connections')::integer / 2
    THEN
        PERFORM pg_advisory_xact_lock(7306, 1);
        RETURN;
    END IF;

    PERFORM pg_advisory_xact_lock_shared(7306, 1);
    PERFORM pg_advisory_xact_lock(k.h)
    FROM (SELECT DISTINCT hashtextextended(k, 0) AS h FROM unnest(keys) AS k ORDER BY h) AS k;
END $$;
