-- Filtered reads of the event log, and the checkpoints of subscriptions.

-- `IS TRUE` keeps the planner from using the time index, with which every page would read the whole period.
-- name: read
SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
FROM {source} AS e
WHERE e.position > %(after)s AND e.position <= %(up_to)s
  AND (%(types)s::text[] IS NULL OR e.type = ANY (%(types)s::text[])
    OR (e.type <> ALL (%(known)s::text[]) AND NOT e.stream ^@ ANY ('{stock-,reservation-,letter-}')))
  AND (e.recorded_at BETWEEN coalesce(%(since)s::timestamptz, '-infinity')
    AND coalesce(%(until)s::timestamptz, 'infinity')) IS TRUE
ORDER BY e.position
LIMIT %(limit)s

-- name: create
INSERT INTO subscriptions (name, position) VALUES (%(name)s, %(position)s) ON CONFLICT DO NOTHING

-- name: checkpoint
SELECT position FROM subscriptions WHERE name = %(name)s

-- name: save
UPDATE subscriptions SET position = %(position)s, error = %(error)s
WHERE name = %(name)s AND position = coalesce(%(expected)s::bigint, position)

-- name: move
WITH moved AS (
    UPDATE subscriptions SET position = %(position)s, error = NULL
    WHERE name = %(name)s AND position >= %(start)s AND position < %(stop)s
    RETURNING name
)
INSERT INTO web_openings (who, what) SELECT %(actor)s, %(entry)s FROM moved

-- name: set_scheduled
UPDATE subscriptions SET is_scheduled = %(is_scheduled)s WHERE name = %(name)s AND is_scheduled <> %(is_scheduled)s

-- name: delete
DELETE FROM subscriptions WHERE name = %(name)s

-- name: list
SELECT s.name, s.position, coalesce((SELECT max(e.position) FROM events e) - n.position + 1, 0),
    n.recorded_at, s.error, n.position,
    greatest(extract(epoch FROM clock_timestamp() - n.recorded_at), 0)::double precision, s.is_scheduled
FROM subscriptions s
LEFT JOIN LATERAL (
    SELECT e.position, e.recorded_at FROM events e WHERE e.position > s.position ORDER BY e.position LIMIT 1
) AS n ON true
ORDER BY s.name
