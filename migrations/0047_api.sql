-- Bearer tokens for the HTTP API, and the recent requests that had an idempotency key.

CREATE TABLE api_tokens (
    name text COLLATE "C" PRIMARY KEY,
    sha256 bytea NOT NULL UNIQUE,
    scopes text[] NOT NULL,
    created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    last_used_at timestamptz,
    revoked_at timestamptz
);

COMMENT ON TABLE api_tokens IS 'a revoked token keeps its row, so that a name in the audit log means one token';

CREATE TABLE idempotency_keys (
    key bytea PRIMARY KEY,
    fingerprint bytea NOT NULL,
    result bytea,
    expires_at timestamptz NOT NULL DEFAULT now() + interval '24 hours'
);

CREATE INDEX idempotency_keys_by_expiry ON idempotency_keys (expires_at);

COMMENT ON COLUMN idempotency_keys.key IS 'a hash of the caller, the operation, its path and the idempotency key';
COMMENT ON COLUMN idempotency_keys.fingerprint IS 'a keyed hash of the request body';
