-- The `stock_levels` read model gains transfers and incoming deliveries. Existing events contain neither, so it needs
-- no rebuild. Older projectors would not maintain the new columns.

SELECT end_older_processes();

ALTER TABLE stock_levels_v1
    ADD COLUMN transferred bigint NOT NULL DEFAULT 0,
    ADD COLUMN known boolean NOT NULL DEFAULT true;

-- Adjustments can add up to zero, so only the events show whether there were any.
UPDATE stock_levels_v1 l SET known = false
WHERE l.received = 0 AND NOT EXISTS (
    SELECT FROM events e
    WHERE e.stream = 'stock-' || l.warehouse || '+' || l.sku AND e.type = 'StockAdjusted' AND e.position <= l.position);

CREATE TABLE stock_deliveries_v1 (
    warehouse text COLLATE "C" NOT NULL,
    sku text COLLATE "C" NOT NULL,
    delivery text COLLATE "C" NOT NULL,
    quantity bigint NOT NULL,
    outstanding bigint NOT NULL,
    expected_on date,
    origin text NOT NULL,
    announced_at timestamptz NOT NULL,
    PRIMARY KEY (warehouse, sku, delivery)
);

CREATE INDEX ON stock_deliveries_v1 (sku);
CREATE INDEX ON stock_deliveries_v1 (delivery);
