-- Endpoints and deliveries of outgoing webhooks.
-- An endpoint's subscription is named `webhook:ID`. Users cannot create or delete a subscription with a colon.

-- name: add
WITH endpoint AS (
    INSERT INTO outgoing_webhook_endpoints (url, events, secret) VALUES (%(url)s, %(events)s, %(secret)s::jsonb)
    ON CONFLICT (url) DO NOTHING
    RETURNING id
), subscription AS (
    INSERT INTO subscriptions (name, position)
    SELECT 'webhook:' || id, (SELECT coalesce(max(position), 0) FROM events) FROM endpoint
)
SELECT id FROM endpoint

-- name: update
UPDATE outgoing_webhook_endpoints SET url = %(url)s, events = %(events)s
WHERE id = %(endpoint)s
  AND NOT EXISTS (SELECT FROM outgoing_webhook_endpoints WHERE url = %(url)s AND id <> %(endpoint)s)
RETURNING id

-- name: remove
WITH subscription AS (
    DELETE FROM subscriptions WHERE name = 'webhook:' || %(endpoint)s::bigint
), closed AS (
    UPDATE dead_letters SET state = 'obsolete'
    WHERE kind = 'message' AND origin = %(queue)s AND state IN ('open', 'discarded') AND message_id IN (
        SELECT id::text FROM outgoing_webhook_deliveries WHERE endpoint = %(endpoint)s AND state <> 'delivered'
    )
)
DELETE FROM outgoing_webhook_endpoints WHERE id = %(endpoint)s RETURNING id

-- name: set_enabled
UPDATE outgoing_webhook_endpoints SET enabled = %(enabled)s WHERE id = %(endpoint)s AND enabled <> %(enabled)s
RETURNING id

-- name: rotate_secret
UPDATE outgoing_webhook_endpoints
SET secret = %(secret)s::jsonb, previous_secret = secret, previous_secret_expires_at = now() + %(overlap)s
WHERE id = %(endpoint)s
RETURNING id

-- name: endpoints
-- A copy sends no webhooks. It keeps the column, because an operator can still make it the live database.
SELECT id, url, events, enabled AND NOT EXISTS (SELECT FROM restores WHERE is_copy), 'webhook:' || id, secret::text,
    CASE WHEN previous_secret_expires_at > now() THEN previous_secret::text END
FROM outgoing_webhook_endpoints
ORDER BY id

-- name: statuses
SELECT w.id, w.url, w.events, w.enabled AND NOT EXISTS (SELECT FROM restores WHERE is_copy),
    w.breaker, w.last_error, d.pending, d.failed,
    greatest(extract(epoch FROM now() - least(
        d.oldest, (SELECT e.recorded_at FROM events e WHERE e.position > s.position ORDER BY e.position LIMIT 1)
    )), 0)::float8
FROM outgoing_webhook_endpoints w
JOIN subscriptions s ON s.name = 'webhook:' || w.id
CROSS JOIN LATERAL (
    SELECT count(*) FILTER (WHERE state = 'pending') AS pending, count(*) FILTER (WHERE state = 'failed') AS failed,
        min(queued_at) FILTER (WHERE state = 'pending') AS oldest
    FROM outgoing_webhook_deliveries
    WHERE endpoint = w.id AND state <> 'delivered'
) d
ORDER BY w.id

-- name: credentials
SELECT w.id, w.url, w.enabled, max(o.at)
FROM outgoing_webhook_endpoints w
CROSS JOIN unnest(ARRAY['added', 'rotated the secret of']) AS a(action)
LEFT JOIN web_openings o ON o.what = a.action || ' webhook endpoint ' || w.id
GROUP BY w.id
ORDER BY w.id

-- name: sequence_offset
SELECT webhook_sequence_offset FROM installation

-- name: enqueue
INSERT INTO outgoing_webhook_deliveries (endpoint, webhook_id, type, subject, body)
SELECT w.id, m.webhook_id, m.type, m.subject, m.body
FROM (SELECT id FROM outgoing_webhook_endpoints WHERE id = %(endpoint)s FOR KEY SHARE) w,
    ROWS FROM (json_to_recordset(%(rows)s::json) AS (webhook_id text, type text, subject text, body text))
    WITH ORDINALITY AS m
ORDER BY m.ordinality
ON CONFLICT DO NOTHING

-- name: set_aside
WITH resumed AS (
    DELETE FROM outgoing_webhook_set_aside WHERE endpoint = %(endpoint)s AND order_id = ANY (%(resumed)s::text[])
)
INSERT INTO outgoing_webhook_set_aside AS old (endpoint, order_id, position, reason)
SELECT w.id, o.order_id, o.position, o.reason
FROM (SELECT id FROM outgoing_webhook_endpoints WHERE id = %(endpoint)s FOR KEY SHARE) w,
    json_to_recordset(%(rows)s::json) AS o(order_id text, position bigint, reason text)
ON CONFLICT (endpoint, order_id) DO UPDATE SET reason = excluded.reason WHERE old.reason <> excluded.reason

-- name: set_aside_orders
SELECT order_id, position, reason FROM outgoing_webhook_set_aside WHERE endpoint = %(endpoint)s ORDER BY position

-- name: count_pending
SELECT count(*) FROM outgoing_webhook_deliveries WHERE endpoint = %(endpoint)s AND state = 'pending'

-- name: due
SELECT webhook_id, type, subject, body, id, endpoint, state, attempts, failures, result, created_at, attempted_at, due_at
FROM (
    SELECT DISTINCT ON (subject) * FROM outgoing_webhook_deliveries
    WHERE endpoint = %(endpoint)s AND state = 'pending'
    ORDER BY subject, id
) first_per_subject
WHERE due_at <= now()
ORDER BY attempts, CASE WHEN %(newest_first)s THEN -id ELSE id END
LIMIT %(limit)s

-- name: record
WITH updated AS (
    UPDATE outgoing_webhook_deliveries d
    SET state = a.state, attempts = d.attempts + 1, failures = a.failures, result = a.result, attempted_at = now(),
        due_at = now() + make_interval(secs => a.retry_in_s)
    FROM json_to_recordset(%(rows)s::json) AS a(id bigint, state text, failures integer, result text, retry_in_s float8)
    WHERE d.id = a.id AND d.id BETWEEN %(first)s AND %(last)s
    RETURNING d.id, d.state
)
UPDATE dead_letters SET state = 'obsolete'
WHERE kind = 'message' AND origin = %(queue)s AND state = 'open'
  AND message_id IN (SELECT id::text FROM updated WHERE state = 'delivered')

-- name: record_health
UPDATE outgoing_webhook_endpoints SET breaker = %(breaker)s, last_error = %(last_error)s WHERE id = %(endpoint)s

-- name: deliveries
SELECT webhook_id, type, subject, body, id, endpoint, state, attempts, failures, result, created_at, attempted_at, due_at
FROM outgoing_webhook_deliveries
WHERE (%(endpoint)s::bigint IS NULL OR endpoint = %(endpoint)s)
  AND (%(state)s::text IS NULL OR state = %(state)s)
  AND (%(subject)s::text IS NULL OR subject = %(subject)s)
ORDER BY id DESC
LIMIT %(limit)s

-- name: resend
UPDATE outgoing_webhook_deliveries SET state = 'pending', failures = 0, queued_at = now(), due_at = now()
WHERE id = ANY (%(ids)s)
RETURNING id

-- name: prune
DELETE FROM outgoing_webhook_deliveries d
WHERE endpoint = %(endpoint)s AND state <> 'pending'
  AND (attempted_at < now() - %(max_age)s OR id <= (
      SELECT id FROM outgoing_webhook_deliveries WHERE endpoint = %(endpoint)s ORDER BY id DESC OFFSET %(max_count)s LIMIT 1
  ))
  AND NOT EXISTS (
      SELECT FROM dead_letters l
      WHERE l.kind = 'message' AND l.origin = %(queue)s AND l.message_id = d.id::text AND l.state = 'open'
  )
