-- Recent API requests by idempotency key.

-- The update replaces an expired row. It changes no other row, but returns one that another request has just inserted.
-- PostgreSQL runs the deletion last, and the deletion waits for no lock, so two claims cannot deadlock.
-- name: claim
WITH expired AS (
    DELETE FROM idempotency_keys WHERE key = ANY (ARRAY(
        SELECT key FROM idempotency_keys WHERE expires_at < now() AND key <> %(key)s
        ORDER BY expires_at LIMIT 1000 FOR UPDATE SKIP LOCKED)))
INSERT INTO idempotency_keys AS k (key, fingerprint) VALUES (%(key)s, %(fingerprint)s)
ON CONFLICT (key) DO UPDATE SET
    fingerprint = CASE WHEN k.expires_at < now() THEN excluded.fingerprint ELSE k.fingerprint END,
    result = CASE WHEN k.expires_at < now() THEN NULL ELSE k.result END,
    expires_at = CASE WHEN k.expires_at < now() THEN excluded.expires_at ELSE k.expires_at END
RETURNING k.fingerprint, k.result

-- name: complete
INSERT INTO idempotency_keys AS k (key, fingerprint, result) VALUES (%(key)s, %(fingerprint)s, %(result)s)
ON CONFLICT (key) DO UPDATE SET fingerprint = excluded.fingerprint, result = excluded.result WHERE k.result IS NULL

-- name: release
DELETE FROM idempotency_keys WHERE key = %(key)s AND result IS NULL
