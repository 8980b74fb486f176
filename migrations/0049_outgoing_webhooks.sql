-- Endpoints and deliveries of outgoing webhooks. Processes of the previous release do not use these tables.

CREATE TABLE outgoing_webhook_endpoints (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    url text NOT NULL UNIQUE,
    events text[] NOT NULL,
    enabled boolean NOT NULL DEFAULT true,
    secret jsonb NOT NULL,
    previous_secret jsonb,
    previous_secret_expires_at timestamptz,
    breaker text NOT NULL DEFAULT 'closed',
    last_error text NOT NULL DEFAULT ''
);

COMMENT ON COLUMN outgoing_webhook_endpoints.secret IS 'the signing secret, encrypted with a key in person_keys';

CREATE TABLE outgoing_webhook_deliveries (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    endpoint bigint NOT NULL REFERENCES outgoing_webhook_endpoints ON DELETE CASCADE,
    webhook_id text COLLATE "C" NOT NULL,
    type text NOT NULL,
    subject text COLLATE "C" NOT NULL,
    body text NOT NULL,
    state text NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'delivered', 'failed')),
    attempts integer NOT NULL DEFAULT 0,
    failures integer NOT NULL DEFAULT 0,
    result text NOT NULL DEFAULT '',
    created_at timestamptz NOT NULL DEFAULT now(),
    queued_at timestamptz NOT NULL DEFAULT now(),
    attempted_at timestamptz,
    due_at timestamptz NOT NULL DEFAULT now(),
    UNIQUE (webhook_id, endpoint)
);

COMMENT ON COLUMN outgoing_webhook_deliveries.subject IS 'deliveries with the same subject are sent in ID order';
COMMENT ON COLUMN outgoing_webhook_deliveries.failures IS 'the failed attempts that count toward the retry limit';
COMMENT ON COLUMN outgoing_webhook_deliveries.queued_at IS 'when the delivery was created or last resent';

CREATE INDEX outgoing_webhook_deliveries_undelivered ON outgoing_webhook_deliveries (endpoint, state, subject, id)
WHERE state <> 'delivered';
