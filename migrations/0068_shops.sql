-- The progress of connected shops, and storage format 13. Older processes do not know the events of connected orders.

CREATE TABLE shops (
    name text PRIMARY KEY,
    start timestamptz NOT NULL,
    connected_at timestamptz NOT NULL,
    position timestamptz NOT NULL,
    swept_at timestamptz NOT NULL,
    listed_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    error text NOT NULL DEFAULT '',
    stock_error text NOT NULL DEFAULT '',
    stock_published_at timestamptz
);

CREATE TABLE shop_orders (
    shop text NOT NULL REFERENCES shops ON DELETE CASCADE,
    shop_order_id text COLLATE "C" NOT NULL,
    order_id text COLLATE "C" NOT NULL DEFAULT '',
    modified_at timestamptz, -- as last listed; NULL if a later change could still have the same time
    is_unread boolean NOT NULL DEFAULT true,
    due_at timestamptz,
    failures integer NOT NULL DEFAULT 0,
    writing integer NOT NULL DEFAULT 0,
    writing_until timestamptz,
    uncounted jsonb,
    included jsonb,
    problem text NOT NULL DEFAULT '',
    problem_since timestamptz,
    PRIMARY KEY (shop, shop_order_id)
);

CREATE INDEX ON shop_orders (shop, (order_id = ''), due_at) WHERE due_at IS NOT NULL;
CREATE INDEX ON shop_orders (order_id) WHERE order_id <> '';
CREATE INDEX ON shop_orders (shop) WHERE uncounted IS NOT NULL OR included IS NOT NULL;
CREATE INDEX ON shop_orders (problem_since) WHERE problem_since IS NOT NULL;

SELECT end_older_processes();
