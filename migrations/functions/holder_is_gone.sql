-- Returns true if the lease owner's row is missing, or if it uses a liveness lock and no longer holds it. The liveness
-- lock is the session advisory lock (7302, holder).

CREATE OR REPLACE FUNCTION holder_is_gone(of_holder integer) RETURNS boolean LANGUAGE sql VOLATILE AS $$
    SELECT NOT EXISTS (
        SELECT FROM holders h
        WHERE h.id = of_holder
          AND (NOT h.has_beacon OR EXISTS (
              SELECT FROM pg_locks l
              WHERE l.locktype = 'advisory' AND l.classid = 7302 AND l.objid = h.id::oid AND l.objsubid = 2 AND l.granted
                AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))))
$$;
