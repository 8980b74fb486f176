-- The `overview` read model gains the latest name of each SKU, which migration 0081 derives from the existing orders.
-- Older projectors would not maintain the table. The indexes find SKUs without regard to case.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

CREATE TABLE product_names_v1 (
    sku text COLLATE "C" PRIMARY KEY,
    name text COLLATE "C" NOT NULL,
    position bigint NOT NULL
) WITH (fillfactor = 80);

CREATE INDEX ON product_names_v1 (lower(sku));
CREATE INDEX ON stock_levels_v1 (lower(sku));
CREATE INDEX ON bundles (lower(sku));
