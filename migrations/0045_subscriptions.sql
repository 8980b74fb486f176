-- Checkpoints of subscriptions. They are separate from the projections' checkpoints, so a replay cannot reset them.

CREATE TABLE subscriptions (
    name text COLLATE "C" PRIMARY KEY,
    position bigint NOT NULL CHECK (position >= 0),
    error text
);

COMMENT ON COLUMN subscriptions.position IS 'every event up to this position was handled or filtered out';
COMMENT ON COLUMN subscriptions.error IS 'the exception class and the event, while the handler is failing';
