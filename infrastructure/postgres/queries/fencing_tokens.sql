-- Fencing tokens for leases stored in etcd. 0008_fences.sql explains the locking.

-- Creates the fence below any real token, so that there is always a row to update.
-- name: begin
INSERT INTO fences (name, epoch) VALUES (%(name)s, 1) ON CONFLICT DO NOTHING

-- Each token is accepted only once, because a restored etcd cluster reuses revisions.
-- name: raise
SELECT CASE (SELECT f.epoch < %(epoch)s FROM fences f WHERE f.name = %(name)s FOR UPDATE SKIP LOCKED)
    WHEN true THEN raise_fence(%(name)s, %(epoch)s)
    WHEN false THEN false
END

-- name: greatest
SELECT greatest((SELECT coalesce(max(epoch), 0) FROM fences), nextval('epochs'))

-- name: highest
SELECT coalesce(max(f.epoch), 0) FROM fences f

-- Sets a timeout so that a guarded transaction cannot outlive the lease, as in leases.sql.
-- name: guard
SELECT set_config('idle_in_transaction_session_timeout', %(time_ms)s::integer::text, true),
    CASE WHEN current_setting('server_version_num')::integer >= 170000 THEN
        set_config('transaction_timeout', (20000 + %(time_ms)s)::integer::text, true) END
FROM fences f
WHERE f.name = %(name)s AND f.epoch = %(epoch)s
FOR SHARE
