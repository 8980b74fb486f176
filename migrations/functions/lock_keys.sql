-- Locks consistency keys until the transaction ends, in hash order to prevent deadlocks.
--
-- The server's lock table is limited, and a 10,000-line order needs a lock per SKU and warehouse. A transaction that
-- would use more than half of the table instead takes one exclusive lock, which all others take in shared mode.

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
