-- Applies a requested partition count if every partition has reached the barrier, and returns whether it did. Any
-- projector may call it. Locks rows in name order, starting with the unpartitioned row.

CREATE OR REPLACE FUNCTION swap_partitions(of_model text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    n integer;
    place bigint;
BEGIN
    SELECT c.wanted, c.barrier INTO n, place FROM checkpoints c WHERE c.name = of_model FOR UPDATE;
    PERFORM FROM checkpoints c WHERE c.model = of_model AND c.partition IS NOT NULL ORDER BY c.name FOR UPDATE;
    IF n IS NULL OR EXISTS (SELECT FROM checkpoints c WHERE c.model = of_model AND c.position <> place) THEN
        RETURN false;
    END IF;
    DELETE FROM checkpoints c WHERE c.model = of_model AND c.partition IS NOT NULL;
    UPDATE checkpoints c
    SET partitions = n, wanted = NULL, barrier = NULL, position = CASE WHEN n = 1 THEN place END,
        state = 'running', stopped_at = NULL, reason = '', moved_at = clock_timestamp()
    WHERE c.name = of_model;
    INSERT INTO checkpoints (name, position, partitions)
    SELECT of_model || '/' || k, place, n FROM generate_series(0, n - 1) AS k WHERE n > 1;
    RETURN true;
END $$;
