-- Storing, listing and resolving dead letters. List queries do not read bodies or headers.

-- name: add
INSERT INTO dead_letters AS d
    (kind, reason, origin, message_id, owner, body, body_size, body_sha256, headers, copy_id)
VALUES ('message', %(reason)s, %(origin)s, %(message_id)s, %(owner)s, %(body)s, %(size)s, %(sha256)s, %(headers)s,
    %(copy_id)s)
ON CONFLICT (origin, message_id, body_sha256) WHERE kind = 'message' DO UPDATE
SET copy_id = CASE WHEN excluded.copy_id = '' THEN d.copy_id ELSE excluded.copy_id END,
    deaths = d.deaths + CASE WHEN excluded.copy_id IN ('', d.copy_id) THEN 0 ELSE 1 END,
    state = CASE WHEN excluded.copy_id IN ('', d.copy_id) THEN d.state ELSE 'open' END,
    reason = CASE WHEN excluded.copy_id IN ('', d.copy_id) THEN d.reason ELSE excluded.reason END,
    died_at = CASE WHEN excluded.copy_id IN ('', d.copy_id) THEN d.died_at ELSE excluded.died_at END
RETURNING d.id

-- name: columns
SELECT d.id, d.state, d.order_id, d.step, d.part, d.ordinal, d.attempts, d.deaths, d.reason, d.cause, d.cause_hash,
    d.origin,
    d.message_id, coalesce(d.body_size, 0), coalesce(d.body_sha256, ''), d.original_of, d.first_tried_at,
        d.first_died_at, d.died_at,
    d.noted_by, d.noted_at, d.noted_reason, NULL::jsonb, NULL::bytea, d.owner, d.noted_owner
FROM dead_letters d

-- name: get
SELECT d.id, d.state, d.order_id, d.step, d.part, d.ordinal, d.attempts, d.deaths, d.reason, d.cause, d.cause_hash,
    d.origin,
    d.message_id, coalesce(d.body_size, 0), coalesce(d.body_sha256, ''), d.original_of, d.first_tried_at,
        d.first_died_at, d.died_at,
    d.noted_by, d.noted_at, d.noted_reason, d.headers, d.body, d.owner, d.noted_owner
FROM dead_letters d
WHERE d.id = ANY (%(ids)s::bigint[])
ORDER BY d.id

-- name: get_for_update
SELECT d.id, d.state, d.order_id, d.step, d.part, d.ordinal, d.attempts, d.deaths, d.reason, d.cause, d.cause_hash,
    d.origin,
    d.message_id, coalesce(d.body_size, 0), coalesce(d.body_sha256, ''), d.original_of, d.first_tried_at,
        d.first_died_at, d.died_at,
    d.noted_by, d.noted_at, d.noted_reason, NULL::jsonb, NULL::bytea, d.owner, d.noted_owner
FROM dead_letters d
WHERE d.id = ANY (%(ids)s::bigint[])
ORDER BY d.id
FOR UPDATE

-- name: unknown_orders
SELECT o.id
FROM unnest(%(orders)s::text[]) WITH ORDINALITY AS o(id, n)
WHERE NOT EXISTS (SELECT FROM events e WHERE e.stream = 'order-' || o.id)
ORDER BY o.n

-- name: groups
SELECT d.cause_hash, max(d.id) AS newest, count(*) AS letters, min(d.first_died_at) AS first_died_at,
    max(d.died_at) AS died_at
FROM dead_letters d

-- name: group_details
SELECT g.cause_hash, coalesce(l.step, l.origin), l.cause, l.reason, g.letters, g.first_died_at, g.died_at
FROM

-- name: resolve
UPDATE dead_letters d
SET state = n.state, noted_by = n.by, noted_owner = n.owner, noted_reason = n.reason, noted_at = clock_timestamp()
FROM unnest(%(ids)s::bigint[], %(states)s::text[], %(by)s::text[], %(noted_owners)s::text[], %(reasons)s::text[])
    AS n(id, state, by, owner, reason)
WHERE d.id = n.id

-- name: copy
INSERT INTO dead_letters
    (kind, reason, origin, message_id, owner, body, body_size, body_sha256, headers, original_of, noted_by, noted_at,
        noted_owner,
    noted_reason)
SELECT 'message', d.reason, d.origin, %(message_id)s, %(owner)s, %(body)s, %(size)s, %(sha256)s, %(headers)s, d.id,
    %(by)s, clock_timestamp(), %(noted_owner)s, %(reason)s
FROM dead_letters d
WHERE d.id = %(original)s
ON CONFLICT (origin, message_id, body_sha256) WHERE kind = 'message' DO UPDATE SET state = 'open'
RETURNING id

-- name: erase
UPDATE dead_letters d
SET owner = coalesce(d.owner, 'erased'), body = NULL, headers = NULL, message_id = '', copy_id = '',
    body_sha256 = 'erased-' || d.id,
    noted_reason = CASE WHEN d.noted_owner IS NOT NULL THEN d.noted_reason END
WHERE d.id = ANY (%(ids)s::bigint[]) AND d.kind = 'message'

-- name: plain_messages
SELECT d.id FROM dead_letters d WHERE d.kind = 'message' AND d.owner IS NULL AND d.body IS NOT NULL
ORDER BY d.id LIMIT %(limit)s

-- name: store_encrypted
UPDATE dead_letters d SET owner = %(owner)s, body = %(body)s, headers = %(headers)s WHERE d.id = %(id)s
    AND d.owner IS NULL

-- name: plain_notes
SELECT d.id, d.order_id, d.owner, d.noted_reason
FROM dead_letters d
WHERE d.id > %(after)s AND d.noted_owner IS NULL AND d.noted_reason <> ''
ORDER BY d.id
LIMIT %(limit)s

-- name: store_encrypted_notes
UPDATE dead_letters d SET noted_owner = n.owner, noted_reason = n.reason
FROM unnest(%(ids)s::bigint[], %(owners)s::text[], %(reasons)s::text[]) AS n(id, owner, reason)
WHERE d.id = n.id AND d.noted_owner IS NULL
