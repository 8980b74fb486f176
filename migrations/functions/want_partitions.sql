-- Requests a new partition count while projectors run. The highest checkpoint becomes a barrier that no partition may
-- pass. Returns true if the count is in effect, or false if the partitions must first reach the barrier. Requesting the
-- current count cancels a pending change. Locks rows in name order, starting with the unpartitioned row.

CREATE OR REPLACE FUNCTION want_partitions(of_model text, n integer) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    now_there integer;
    furthest bigint;
BEGIN
    IF n NOT BETWEEN 1 AND 64 THEN
        RAISE EXCEPTION 'a read model has 1 to 64 partitions' USING ERRCODE = 'check_violation';
    END IF;
    INSERT INTO checkpoints (name) VALUES (of_model) ON CONFLICT DO NOTHING;
    SELECT c.partitions INTO now_there FROM checkpoints c WHERE c.name = of_model FOR UPDATE;
    PERFORM FROM checkpoints c WHERE c.model = of_model AND c.partition IS NOT NULL ORDER BY c.name FOR UPDATE;
    SELECT max(c.position) INTO furthest FROM checkpoints c WHERE c.model = of_model;
    UPDATE checkpoints c
    SET wanted = CASE WHEN c.partition IS NULL THEN nullif(n, now_there) END,
        barrier = CASE WHEN n <> now_there THEN furthest END
    WHERE c.model = of_model;
    RETURN n = now_there OR swap_partitions(of_model);
END $$;
