-- Leases. 0006_leases.sql explains the lock mode of the guard.

-- name: take
SELECT take_lease(%(name)s, %(holder)s, %(time)s, %(outside)s)

-- name: renew
WITH alive AS (
    UPDATE holders SET expires_at = clock_timestamp() + %(time)s
    WHERE id = %(holder)s AND expires_at > clock_timestamp()
    RETURNING id
), kept AS (
    UPDATE leases l SET expires_at = clock_timestamp() + %(time)s
    FROM alive
    WHERE l.holder = alive.id AND l.expires_at > clock_timestamp()
    RETURNING l.epoch
)
SELECT alive.id, kept.epoch FROM alive LEFT JOIN kept ON true

-- Sets the idle timeout to the remaining lease time, so that a guarded transaction cannot outlive the lease.
-- A client frozen mid-statement is not idle. On PostgreSQL 17 and later, a slightly longer timeout covers that case.
-- name: guard
SELECT set_config(
        'idle_in_transaction_session_timeout',
        greatest(1000, extract(epoch FROM l.expires_at - clock_timestamp()) * 1000)::integer::text, true),
    CASE WHEN current_setting('server_version_num')::integer >= 170000 THEN set_config(
        'transaction_timeout',
        (20000 + greatest(1000, extract(epoch FROM l.expires_at - clock_timestamp()) * 1000))::integer::text, true) END
FROM leases l
WHERE l.name = %(name)s AND l.epoch = %(epoch)s AND l.expires_at > clock_timestamp()
FOR KEY SHARE

-- name: release
UPDATE leases SET holder = NULL, since = NULL, expires_at = NULL
WHERE name = %(name)s AND epoch = %(epoch)s AND holder = %(holder)s
RETURNING name

-- name: release_all
UPDATE leases SET holder = NULL, since = NULL, expires_at = NULL WHERE holder = %(holder)s RETURNING name

-- name: rows
-- Checks each owner once, because `holder_is_gone` copies the server's whole lock table.
WITH owners AS MATERIALIZED (
    SELECT o.holder, holder_is_gone(o.holder) AS is_gone
    FROM (SELECT DISTINCT holder FROM leases WHERE holder IS NOT NULL) AS o
)
SELECT l.name, coalesce(h.name, 'holder ' || l.holder), l.epoch, l.since, l.expires_at, l.outside,
    CASE WHEN h.id IS NULL THEN false WHEN h.has_beacon THEN NOT o.is_gone END,
    l.expires_at > clock_timestamp() AND (l.outside OR NOT o.is_gone)
FROM leases l
JOIN owners o ON o.holder = l.holder
LEFT JOIN holders h ON h.id = l.holder
ORDER BY l.name

-- name: process_leases
-- A worker owns its jobs through its own registration, so it has no row in `leases`.
WITH processes AS MATERIALIZED (
    SELECT h.id, h.name, h.epoch, h.started_at, h.expires_at, h.has_beacon, holder_is_gone(h.id) AS is_gone
    FROM holders h
    WHERE NOT EXISTS (SELECT FROM leases l WHERE l.holder = h.id)
)
SELECT p.id, p.name, p.epoch, p.started_at, p.expires_at, CASE WHEN p.has_beacon THEN NOT p.is_gone END,
    p.expires_at > clock_timestamp() AND NOT p.is_gone
FROM processes p
ORDER BY p.id

-- name: running_jobs
SELECT h.id, count(r.holder)
FROM holders h
LEFT JOIN step_runs r ON r.holder = h.id AND r.state = 'running'
GROUP BY h.id
