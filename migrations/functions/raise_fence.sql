-- Raises a fence to a fencing token. Returns true on success and false if the fence is already higher. Returns NULL if
-- a guarded write is in progress, or if a process that has not yet switched lease stores holds the PostgreSQL lease of
-- the same name.

CREATE OR REPLACE FUNCTION raise_fence(of_name text, to_epoch bigint) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    current bigint;
BEGIN
    INSERT INTO fences (name, epoch) VALUES (of_name, to_epoch) ON CONFLICT DO NOTHING;
    SELECT f.epoch INTO current FROM fences f WHERE f.name = of_name FOR UPDATE SKIP LOCKED;
    IF NOT FOUND OR lease_is_held(of_name) THEN
        RETURN NULL;
    END IF;
    IF current > to_epoch THEN
        RETURN false;
    END IF;
    UPDATE fences f SET epoch = to_epoch, raised_at = clock_timestamp() WHERE f.name = of_name AND f.epoch < to_epoch;
    RETURN true;
END $$;
