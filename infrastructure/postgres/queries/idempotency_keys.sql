-- Recent API requests by idempotency key.

-- name: delete_expired
DELETE FROM idempotency_keys WHERE key = ANY (ARRAY(
    SELECT key FROM idempotency_keys WHERE expires_at < now() ORDER BY expires_at LIMIT 1000 FOR UPDATE SKIP LOCKED))

-- name: contains
SELECT 1 FROM idempotency_keys WHERE key = %(key)s AND expires_at >= now()

-- The update changes nothing. It makes the statement return a row that another request has just inserted.
-- name: claim
INSERT INTO idempotency_keys AS k (key, fingerprint) VALUES (%(key)s, %(fingerprint)s)
ON CONFLICT (key) DO UPDATE SET fingerprint = k.fingerprint
RETURNING k.fingerprint, k.result

-- name: complete
INSERT INTO idempotency_keys AS k (key, fingerprint, result) VALUES (%(key)s, %(fingerprint)s, %(result)s)
ON CONFLICT (key) DO UPDATE SET fingerprint = excluded.fingerprint, result = excluded.result WHERE k.result IS NULL

-- name: release
DELETE FROM idempotency_keys WHERE key = %(key)s AND result IS NULL
