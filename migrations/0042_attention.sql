-- The `attention` read model. The projector fills it from the first event, so it covers existing and closed orders.
-- Older processes cannot read the events that dismiss and settle its items.

CREATE TABLE attention_orders_v1 (order_id text COLLATE "C" PRIMARY KEY);

COMMENT ON TABLE attention_orders_v1 IS 'orders with a non-routine event; only these can have items';

CREATE TABLE attention_items_v1 (
    order_id text COLLATE "C" NOT NULL,
    key text COLLATE "C" NOT NULL,
    kind text COLLATE "C" NOT NULL,
    tag text NOT NULL,
    problem text NOT NULL,
    action text NOT NULL,
    command text NOT NULL,
    amount bigint,
    currency text,
    since timestamptz NOT NULL,
    placed_position bigint NOT NULL,
    PRIMARY KEY (order_id, key)
);

CREATE INDEX ON attention_items_v1 (since, order_id, key);
CREATE INDEX ON attention_items_v1 (kind, since, order_id, key);
CREATE INDEX ON attention_items_v1 (placed_position);

SELECT end_older_processes();
