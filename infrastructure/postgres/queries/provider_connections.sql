-- The connections to providers that workers have used, and the latest calls that a comparison can ask about.

-- name: all
SELECT c.service, c.fingerprint, c.name, c.number, c.provider, c.started_at, c.changed_at
FROM provider_connections c
ORDER BY c.started_at NULLS FIRST, c.number

-- name: lock
LOCK TABLE provider_connections IN SHARE ROW EXCLUSIVE MODE

-- name: add
INSERT INTO provider_connections (service, fingerprint, name, number, provider, started_at)
SELECT %(service)s, %(fingerprint)s, %(name)s, n.number, n.number, CASE WHEN n.number = 0 THEN clock_timestamp() END
FROM (SELECT coalesce(max(c.number) + 1, 0) AS number FROM provider_connections c WHERE c.service = %(service)s) n
ON CONFLICT (service, fingerprint) DO NOTHING

-- name: merge
WITH same AS (
    SELECT c.provider FROM provider_connections c
    WHERE c.service = %(service)s AND (c.fingerprint = %(fingerprint)s OR c.number = ANY (%(same_as)s::integer[]))
)
UPDATE provider_connections c SET provider = (SELECT min(provider) FROM same)
WHERE c.service = %(service)s AND c.provider IN (SELECT provider FROM same)

-- name: delete
DELETE FROM provider_connections c WHERE c.service = %(service)s

-- name: record_start
UPDATE provider_connections c
SET started_at = clock_timestamp(),
    changed_at = CASE WHEN %(is_change)s THEN clock_timestamp() ELSE c.changed_at END,
    head = CASE WHEN %(is_change)s THEN (SELECT max(e.position) FROM events e) ELSE c.head END
WHERE c.service = %(service)s AND c.fingerprint = %(fingerprint)s

-- name: make_due
UPDATE step_runs r SET due_at = t.due, wake_at = t.due
FROM (SELECT clock_timestamp() + make_interval(secs => %(delay_s)s) AS due) t
WHERE r.due_at > t.due AND r.ctid = ANY (ARRAY(
    SELECT s.ctid FROM step_runs s
    WHERE s.step = ANY (%(steps)s::text[]) AND s.state = 'ready'
    FOR UPDATE SKIP LOCKED))

-- name: heads
SELECT coalesce(max(e.position), 0) FROM events e
UNION
SELECT c.head FROM provider_connections c WHERE c.service = %(service)s AND c.head IS NOT NULL

-- name: recent_streams
-- A payment of zero and a pick by staff have an empty reference. A parcel's first event names its warehouse service.
SELECT e.stream
FROM events e
WHERE e.position <= %(end)s AND e.position > %(end)s::bigint - %(page)s AND e.type = %(type)s
  AND (e.type NOT IN ('Authorized', 'PickAccepted') OR e.data ->> 'reference' <> '')
  AND (e.type NOT IN ('PickStarted', 'PickAccepted') OR %(warehouse)s = (
      SELECT CASE WHEN f.data ->> 'own_service' = 'true' THEN f.data ->> 'warehouse' ELSE '' END
      FROM events f WHERE f.stream = e.stream AND f.version = 1))
ORDER BY e.position DESC
LIMIT %(limit)s
